# Helpers for the tests. Each step prints how long it took and what the writer saw meanwhile.
source "$(dirname "${BASH_SOURCE[0]}")/common.sh"
failed=0 window=$(mktemp) log=/lab/$(basename "$0" .sh).log

writing() { curl -fsS -m 60 "$writer" | tee -a "$window" | jq -e .writing; }

# step NAME COMMAND...: passes if the command succeeds, writes resume, and no acknowledged write is lost.
step() {
  local start=$SECONDS verdict=ok seconds summary
  : >"$window"
  echo "== $(date +%T) $1" >>"$log"
  "${@:2}" >>"$log" 2>&1 || verdict=FAILED
  seconds=$((SECONDS - start))
  sleep 3
  await 120 writing || verdict=FAILED
  summary=$(jq -sc '{acknowledged: map(.acknowledged) | add, failed: map(.failed) | add, lost: map(.lost) | add,
    longestGapMs: map(.longestGapMs) | max, errors: [.[].errors | keys[]] | unique, unverified: last.unverified}' "$window")
  jq -e '.lost == 0 and .unverified == null' <<<"$summary" >/dev/null || verdict=FAILED
  record $verdict "$1 (${seconds} s, load $(cut -d' ' -f1 /proc/loadavg)) $(jq -c 'del(..|nulls)' <<<"$summary")"
}

# check NAME COMMAND...: a step without the writer.
check() {
  local start=$SECONDS verdict=ok
  echo "== $(date +%T) $1" >>"$log"
  "${@:2}" >>"$log" 2>&1 || verdict=FAILED
  record $verdict "$1 ($((SECONDS - start)) s)"
}

record() {
  [ "$1" = ok ] || ((++failed))
  echo "$1" >>/lab/verdicts
  echo "$1: $2"
}

finish() { ((failed == 0)); }

# guide HEADING: runs the first shell example under that heading of the deployment guide, in the caller's environment.
guide() {
  local commands
  commands=$(awk -v heading="### $1" '$0 == heading { found = 1 } copying && /^```/ { exit } copying; found && /^```sh/ { copying = 1 }' \
    /opt/suite/deployment.md)
  [ -n "$commands" ] && timeout 400 sh -exc "$commands"
}

# logged POD TEXT
logged() { kubectl logs "$1" | grep -F -- "$2"; }

# back_up POD
back_up() (
  cd "$(mktemp -d)" && POD=$1 guide "Running on-call commands" && /opt/installed/node_modules/.bin/quorate backup --check store.backup
)

# lose_quorum_and_recover POD COMMAND...: the command destroys the other pods' data. A recovery keeps only what the survivor has, so
# the writer pauses until a linearizable read has brought the survivor up to date and the others are gone.
lose_quorum_and_recover() {
  local status=0
  curl -fsS -m 60 "$writer/pause" && kubectl exec "$1" -- quorate get anything && "${@:2}" || status=1
  curl -fsS -m 60 "$writer/resume" && ((status == 0)) &&
    await 240 logged "$1" "quorate recover --in-place" && POD=$1 guide "Recovering from a lost quorum"
}

# start_writer_pod NAME MODE TARGET
start_writer_pod() {
  kubectl create configmap writer --from-file /opt/suite/inside/writer.mjs --dry-run=client -o yaml | kubectl apply -f -
  kubectl apply -f - <<END
apiVersion: v1
kind: Pod
metadata: { name: $1 }
spec:
  nodeName: n1
  securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
  volumes: [{ name: writer, configMap: { name: writer } }]
  containers:
    - name: writer
      image: registry.example/app:1
      command: [node, writer.mjs, $2, "$3"]
      env: [{ name: ROOT_PASSWORD, value: "${ROOT_PASSWORD-}" }]
      resources: { requests: { cpu: 250m } }
      securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
      volumeMounts: [{ name: writer, mountPath: /app/writer.mjs, subPath: writer.mjs }]
END
  kubectl wait --for condition=Ready --timeout 3m "pod/$1"
  writer=$(kubectl get pod "$1" -o 'jsonpath={.status.podIP}'):9000
  await 120 writing && : >"$window"
}

# settled APP COUNT: exactly that many pods exist, and all are ready.
settled() {
  kubectl get pods -l "app=$1" -o json | jq -e --argjson count "$2" '.items | length == $count and
    all(.metadata.deletionTimestamp == null and any(.status.conditions[]?; .type == "Ready" and .status == "True"))'
}
