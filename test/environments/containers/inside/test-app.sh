#!/bin/bash
# Applies app.yaml unchanged, and operates it while a pod posts to /visits through the Service.
source "$(dirname "$0")/steps.sh"
cd /opt/deploy/kubernetes

start() {
  openssl rand -hex 32 | kubectl create secret generic app-peers --from-file=secret=/dev/stdin
  kubectl apply -f app.yaml && await 180 settled app 3 && start_writer_pod app-writer visits http://app
}
restart() { kubectl rollout restart deployment app && kubectl rollout status deployment app --timeout 4m && await 60 settled app 3; }
scale() { kubectl scale deployment app --replicas "$1" && await 120 settled app "$1"; }
delete_one() { kubectl delete "$(kubectl get pods -l app=app -o name | head -n 1)" && await 120 settled app 3; }
pod_on() { kubectl get pods -l app=app --field-selector "spec.nodeName=$1" -o 'jsonpath={.items[0].metadata.name}'; }
spread() { kubectl get pods -l app=app -o json | jq -e '[.items[].spec.nodeName] | sort == ["n1", "n2", "n3"]'; }
# The replacement has been scheduled, or has been found unschedulable.
considered() {
  kubectl get pods -l app=app -o json | jq -e '.items | length == 3 and all(any(.status.conditions[]?; .type == "PodScheduled"))'
}
drain() {
  kubectl drain n2 --delete-emptydir-data --timeout 3m && await 60 considered && kubectl uncordon n2 && await 180 settled app 3 && spread
}
# The pod's status is stale until the kubelet is back, so the pod itself is asked.
serves_on() { kubectl exec "$(pod_on "$1")" -- quorate get visits; }
return_node() { node.sh start 3 && await 240 serves_on n3 && await 180 settled app 3; }
lose_two_nodes() {
  local pods=("$(pod_on n2)" "$(pod_on n3)")
  node.sh kill 2 && node.sh kill 3 && kubectl delete pod --force "${pods[@]}" && node.sh start 2 && node.sh start 3
}
recover() { lose_quorum_and_recover "$(pod_on n1)" lose_two_nodes && await 180 settled app 3; }
no_pods() { [ -z "$(kubectl get pods -l app=app -o name)" ]; }
start_empty() {
  kubectl scale deployment app --replicas 0 && await 120 no_pods && scale 3 && logged "$(pod_on n1)" "ALL PREVIOUS DATA IS LOST"
}

step "first start" start
step "rollout restart" restart
step "scale to 5" scale 5
step "scale to 1" scale 1
step "scale to 3" scale 3
step "delete one pod" delete_one
step "on-call commands and a backup" back_up "$(pod_on n2)"
step "drain a node, and uncordon it" drain
step "lose another node" node.sh kill 3
step "the node returns" return_node
step "lose two nodes with their pods, and recover by the guide" recover
check "delete all pods: the empty cluster says so" start_empty
kubectl delete --wait=false -f app.yaml >>"$log"
kubectl delete --wait=false pod app-writer >>"$log"
finish
