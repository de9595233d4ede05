#!/bin/bash
# Applies servers.yaml unchanged, and operates it while a pod writes through the Service.
source "$(dirname "$0")/steps.sh"
cd /opt/deploy/kubernetes

export ROOT_PASSWORD=$(openssl rand -hex 16)

members() { kubectl exec quorate-0 -- quorate member list; }
start() {
  openssl rand -hex 32 | kubectl create secret generic quorate-peers --from-file=secret=/dev/stdin
  kubectl apply -f servers.yaml && await 180 all_unready && guide "Enabling authentication on the servers" &&
    await 180 settled quorate 3 && start_writer_pod store-writer store quorate:2379
}
# A healthy update prints no error.
update() { "$@" && timeout 300 sh update-servers.sh default 2>/tmp/errors && ! grep . /tmp/errors && settled quorate 3; }
delete() { kubectl delete pod "$@" && await 180 settled quorate 3; }
scale() { kubectl scale statefulset quorate --replicas "$1" && await 120 settled quorate "$1" && members; }
lose_volume() { kubectl delete pvc --wait=false "data-$1" && delete "$1"; }
discover() { kubectl set env statefulset quorate "QUORATE_DISCOVER=dns:$1:2380"; }
all_unready() {
  kubectl get pods -l app=quorate -o json | jq -e '.items | length == 3 and all(.status.containerStatuses[0] | .started and (.ready | not))'
}
fix_unready() { discover mistyped && kubectl delete pod -l app=quorate && await 120 all_unready && update discover quorate-peers; }
# Restarts move votes to the two highest ordinals. Whether they move back during the scale-down is a race, so either outcome passes.
stranded() { kubectl logs -l app=quorate --tail 5 | grep -F "scale up until they run"; }
settled_or_stranded() { settled quorate 3 || stranded; }
scale_5_1_3() {
  local pod
  scale 5 || return
  for pod in 0 1 2; do kubectl delete pod quorate-$pod && await 180 settled quorate 5 || return; done
  members && kubectl scale statefulset quorate --replicas 1 && kubectl wait --for delete --timeout 2m pod/quorate-{1..4} &&
    await 60 unready quorate-0 && kubectl scale statefulset quorate --replicas 3 && await 180 settled_or_stranded || return
  settled quorate 3 || { stranded && scale 5 && scale 4 && scale 3; }
}
unready() { kubectl wait --for condition=Ready=false --timeout 1s "pod/$1"; }
lose_two_volumes() { kubectl delete pvc --wait=false data-quorate-{1,2} && kubectl delete pod quorate-{1,2}; }
recover() { lose_quorum_and_recover quorate-0 lose_two_volumes && await 180 settled quorate 3 && members; }

step "first start" start
step "rollout restart, then update-servers.sh" update kubectl rollout restart statefulset quorate
step "turn bootstrap off, then update-servers.sh" update kubectl set env statefulset quorate QUORATE_NO_BOOTSTRAP=true
step "delete one pod" delete quorate-1
step "delete all pods" delete -l app=quorate
step "scale to 5" scale 5
step "scale to 3" scale 3
step "lose one volume" lose_volume quorate-2
step "on-call commands and a backup" back_up quorate-1
step "roll out a fix while all servers are unready" fix_unready
step "scale to 5, 1 and 3, and follow the log's advice" scale_5_1_3
step "lose two volumes, and recover by the guide" recover
kubectl delete --wait=false -f servers.yaml >>"$log"
kubectl delete --wait=false pod store-writer >>"$log"
finish
