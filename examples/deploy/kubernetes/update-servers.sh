#!/bin/sh
# Replaces the outdated pods of servers.yaml, or of a StatefulSet like it: sh update-servers.sh [NAMESPACE [NAME]]
#
# Pods are evicted rather than deleted, so the disruption budget applies: a ready server stops only while all others are ready.
# An outdated server that is unready is replaced at once. If an updated server stays unready, the update waits for it. You can
# interrupt this script and run it again at any time.
set -eu
namespace=${1:-default}
name=${2:-quorate}

field() {
  kubectl --namespace "$namespace" get statefulset "$name" --output "jsonpath={$1}"
}

wait_for() {
  kubectl --namespace "$namespace" wait statefulset "$name" --for "jsonpath={$1}=$2" --timeout 10m
}

# evict NAME UID. The UID protects a replacement that has taken the name since the pods were listed.
evict() {
  printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"},
    "deleteOptions": {"preconditions": {"uid": "%s"}}}' "$1" "$2" |
    kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" --filename -
}

# The status names the new revision only after the controller has seen the change.
generation=$(field .metadata.generation)
wait_for .status.observedGeneration "$generation"

while true; do
  revision=$(field .status.updateRevision)
  outdated=$(kubectl --namespace "$namespace" get pods --selector "app=$name,controller-revision-hash!=$revision" \
    --output 'jsonpath={range .items[*]}{.metadata.name} {.metadata.uid} {.metadata.deletionTimestamp}{"\n"}{end}')
  [ -n "$outdated" ] || break
  waiting=
  while read -r pod uid terminating; do
    [ -z "$terminating" ] || continue
    if response=$(evict "$pod" "$uid" 2>&1); then
      echo "evicted pod/$pod"
      continue
    fi
    case $response in
      *"(TooManyRequests)"*) waiting="$waiting $pod" ;;
      *"(NotFound)"* | *"(Conflict)"*) ;;
      *) echo "cannot evict pod/$pod: $response" >&2 && exit 1 ;;
    esac
  done <<END
$outdated
END
  [ -z "$waiting" ] || echo "waiting for all servers to be ready, before evicting:$waiting"
  sleep 5
done

wait_for .status.readyReplicas "$(field .spec.replicas)"
