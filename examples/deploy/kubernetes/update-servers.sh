#!/bin/sh
# Replaces the outdated pods of servers.yaml: sh update-servers.sh [NAMESPACE]
#
# Pods are evicted rather than deleted, so the disruption budget applies: a ready server stops only while the other two are ready.
# If a server stays unready, the update waits for it. You can interrupt this script and run it again at any time.
set -eu
namespace=${1:-default}

field() {
  kubectl --namespace "$namespace" get statefulset quorate --output "jsonpath={$1}"
}

wait_for() {
  kubectl --namespace "$namespace" wait statefulset quorate --for "jsonpath={$1}=$2" --timeout 10m
}

evict() {
  printf '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "%s"}}' "$1" |
    kubectl create --raw "/api/v1/namespaces/$namespace/pods/$1/eviction" --filename - >/dev/null
}

# The status names the new revision only after the controller has seen the change.
generation=$(field .metadata.generation)
wait_for .status.observedGeneration "$generation"

while true; do
  revision=$(field .status.updateRevision)
  outdated=$(kubectl --namespace "$namespace" get pods --selector "app=quorate,controller-revision-hash!=$revision" --output name)
  [ -n "$outdated" ] || break
  for pod in $outdated; do
    if evict "${pod#pod/}"; then echo "evicted $pod"; fi
  done
  sleep 5
done

wait_for .status.readyReplicas "$(field .spec.replicas)"
