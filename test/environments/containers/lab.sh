#!/bin/bash
# Runs Docker and a three-node Kubernetes in unprivileged namespaces that have no uplink. See docs/internals/testing.md.
# After the downloads, it cannot change the host's sysctls or firewall. To work by hand, in this folder:
#
#   export LAB_DIR=/var/cache/quorate-lab   # every user must be able to search its parents
#   ./lab.sh prepare && ./lab.sh up && ./lab.sh run image.sh && ./lab.sh run cluster.sh
#   ./lab.sh run test-servers.sh            # or test-app.sh, test-compose.sh; each once per `up`
#   ./lab.sh down                           # logs stay in $LAB_DIR/state
set -euo pipefail
here=$(dirname "$(realpath "$0")")
: "${LAB_DIR:?set LAB_DIR to a directory for the lab}"
lab=$(realpath -m "$LAB_DIR") cache=$lab/cache repository=$(realpath "$here/../../..")
shift_ids=100000 # root in the lab is this user outside it
controllers=(cpu cpuacct cpuset memory devices freezer blkio pids systemd)

# Prints nothing unless the step fails.
quietly() { "$@" >>"$lab/prepare.log" 2>&1 || { tail -n 20 "$lab/prepare.log" >&2; return 1; }; }

# Downloads everything, so that the lab itself needs no network.
prepare() {
  [ ! -e "$lab/pid" ] || { echo "a lab is up in $lab: run lab.sh down first" >&2 && exit 1; }
  mkdir -p "$cache"
  local tools=docker.io,docker-cli,docker-buildx,docker-compose,containerd,runc,containernetworking-plugins
  tools+=,iproute2,iptables,nftables,conntrack,procps,openssl,curl,mount,util-linux,jq,catatonit
  if [ ! -d "$cache/tools" ]; then
    rm -rf "$cache/partial"
    quietly mmdebstrap --variant=minbase --dpkgopt=force-unsafe-io --include=$tools trixie "$cache/partial"
    mv "$cache/partial" "$cache/tools"
  fi
  if [ ! -d "$cache/base" ]; then
    rm -rf "$cache/partial"
    quietly mmdebstrap --variant=minbase --dpkgopt=force-unsafe-io --dpkgopt='path-exclude=/usr/share/'{doc,man,locale}'/*' bookworm "$cache/partial"
    mv "$cache/partial" "$cache/base"
  fi
  [ -d "$cache/coredns" ] || quietly micromamba create -y -p "$cache/coredns" -c conda-forge coredns
  if [[ $("$cache/node/bin/node" --version 2>/dev/null) != v26.* ]]; then
    rm -rf "$cache/node"
    quietly micromamba create -y -p "$cache/node" -c conda-forge nodejs=26
  fi
  [ -e "$cache/kube" ] || quietly micromamba create -y -p "$cache/kube" -c conda-forge kubernetes-{server,node,client}=1.34
  if [ "$(stat -c %u "$cache/tools")" = 0 ]; then
    mkdir -p "$cache"/tools/{lab,opt/{node,kube,coredns,base,suite,deploy,installed,npm-cache}}
    chown -hR $shift_ids:$shift_ids "$cache/tools"
    find "$cache/base/dev" -mindepth 1 -delete # an image needs no device files
    chown -hR $shift_ids:$shift_ids "$cache/base"
  fi

  export PATH=$cache/node/bin:$PATH
  rm -rf "$cache"/{deploy,installed,npm-cache,suite}
  # The lab's user may be unable to enter the repository.
  mkdir "$cache/suite"
  cp -r "$here/inside" "$repository/docs/guides/deployment.md" "$cache/suite"
  cp -r "$repository/examples/deploy" "$cache/deploy"
  rm -f "$cache"/deploy/*.tgz
  (cd "$repository" && quietly npm run pack -- "$cache/deploy")
  # Fills the cache from which the Dockerfile's own `npm install` works offline. The copy also serves the API server.
  mkdir "$cache/installed"
  (cd "$cache/installed" && echo '{}' >package.json && quietly npm install --no-audit --no-fund --cache "$cache/npm-cache" "$cache"/deploy/*.tgz)
  chmod -R a+rX "$cache"/{deploy,installed,npm-cache,suite}
}

up() {
  [ ! -e "$lab/pid" ] || { echo "the lab is up already" >&2; exit 1; }
  [ -d /sys/fs/cgroup/memory ] || { echo "this script supports only cgroup v1" >&2; exit 1; }
  rm -rf "$lab/state"
  install -d -o $shift_ids -g $shift_ids "$lab/state"
  # The lab's cgroups are children of the caller's, whose limits therefore still apply.
  local controller parent group
  : >"$lab/cgroups"
  for controller in "${controllers[@]}"; do
    parent=/sys/fs/cgroup/$controller$(awk -F: -v c="$controller" '$2 == c || $2 == "name=" c { print $3 }' /proc/self/cgroup)
    group=${parent%/}/quorate-lab-$$
    mkdir "$group"
    echo "$group" >>"$lab/cgroups"
    if [ "$controller" = cpuset ]; then
      cat "$parent/cpuset.cpus" >"$group/cpuset.cpus"
      cat "$parent/cpuset.mems" >"$group/cpuset.mems"
      echo 1 >"$group/cgroup.clone_children"
    fi
    chown -R $shift_ids:$shift_ids "$group"
  done

  unshare --user sleep 60 &
  local holder=$!
  until [ "$(readlink /proc/$holder/ns/user)" != "$(readlink /proc/self/ns/user)" ]; do sleep 0.05; done
  echo "0 $shift_ids 65536" >/proc/$holder/uid_map
  echo "0 $shift_ids 65536" >/proc/$holder/gid_map
  (
    join_cgroups
    exec setsid nsenter --target $holder --user env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin \
      unshare --mount --net --pid --uts --ipc --cgroup --fork --kill-child bash "$cache/suite/inside/init.sh" "$lab"
  ) </dev/null >"$lab/init.log" 2>&1 &
  local outer=$!
  until [ -e "$lab/state/ready" ]; do
    kill -0 $outer 2>/dev/null || { cat "$lab/init.log" >&2; kill $holder; down; exit 1; }
    sleep 0.1
  done
  kill $holder
  pgrep -P $outer >"$lab/pid"
}

join_cgroups() {
  local group self=$BASHPID
  while read -r group; do echo "$self" >"$group/cgroup.procs"; done <"$lab/cgroups"
}

run() (
  join_cgroups
  exec nsenter --target "$(cat "$lab/pid")" --all --wdns=/lab env -i HOME=/lab KUBECONFIG=/lab/kube/admin.conf \
    DOCKER_HOST=unix:///lab/docker/docker.sock PATH=/opt/suite/inside:/opt/kube/bin:/usr/sbin:/usr/bin:/opt/node/bin "$@"
)

# The end of the lab's first process ends all others, and with them every mount and network device.
down() {
  local group deadline=$((SECONDS + 60))
  if [ -s "$lab/pid" ] && grep -qs quorate-lab "/proc/$(cat "$lab/pid")/cgroup"; then kill -KILL "$(cat "$lab/pid")"; fi
  if [ -e "$lab/cgroups" ]; then
    while read -r group; do
      # A cgroup is busy until its last process has finished exiting.
      until [ ! -d "$group" ] || find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; do
        ((SECONDS < deadline)) || { echo "cannot remove $group" >&2 && return 1; }
        sleep 0.5
      done
    done <"$lab/cgroups"
  fi
  rm -f "$lab/pid" "$lab/cgroups"
}

# all PART...: servers, app or compose
all() {
  echo "preparing the lab in $lab"
  prepare
  trap down EXIT
  up
  run image.sh >"$lab/state/image.log" 2>&1 || { tail -n 20 "$lab/state/image.log" >&2 && return 1; }
  [ "$*" = compose ] || run cluster.sh
  local part status=0 verdicts=$lab/state/verdicts
  for part; do run "test-$part.sh" || status=1; done
  echo "the logs are in $lab/state"
  echo "$(grep -c ok "$verdicts") passed, $(grep -c FAILED "$verdicts") failed"
  return $status
}

case ${1:-} in
  prepare | up | run | down | all) "$@" ;;
  *) echo "usage: lab.sh all PART... | prepare | up | run COMMAND... | down" >&2 && exit 2 ;;
esac
