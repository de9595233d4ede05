#!/bin/bash
# Starts a control plane whose etcd is Quorate, CoreDNS, and three nodes with eight local volumes each.
set -euo pipefail
source "$(dirname "$0")/common.sh"
mkdir -p /lab/kube && cd /lab/kube
ip link add lan type bridge
ip address add 10.77.0.1/24 dev lan
ip link set lan up
sysctl -qw net.ipv4.ip_forward=1
iptables -I FORWARD -i lan -j ACCEPT # Docker drops forwarded packets by default

openssl req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=lab -addext subjectAltName=IP:10.77.0.1 -keyout key.pem -out cert.pem 2>/dev/null
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >tokens.csv
cat >admin.conf <<END
apiVersion: v1
kind: Config
clusters: [{ name: lab, cluster: { server: "https://10.77.0.1:6443", certificate-authority: /lab/kube/cert.pem } }]
users: [{ name: admin, user: { token: "$token" } }]
contexts: [{ name: lab, context: { cluster: lab, user: admin } }]
current-context: lab
END

daemon store.log /opt/installed/node_modules/.bin/quorate serve --data /lab/kube/store --name a --cluster a=127.0.0.1:2380 --client-listen 127.0.0.1:2379
await 60 curl -f 127.0.0.1:2379/readyz
daemon apiserver.log kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 10.77.0.1 --advertise-address 10.77.0.1 \
  --tls-cert-file cert.pem --tls-private-key-file key.pem --token-auth-file tokens.csv --authorization-mode RBAC \
  --service-account-key-file key.pem --service-account-signing-key-file key.pem --service-account-issuer lab \
  --service-cluster-ip-range 10.96.0.0/16 --kubelet-preferred-address-types InternalIP
await 120 kubectl get --raw /readyz
daemon controllers.log kube-controller-manager --kubeconfig admin.conf --leader-elect=false --secure-port 0 \
  --service-account-private-key-file key.pem --root-ca-file cert.pem
daemon scheduler.log kube-scheduler --kubeconfig admin.conf --leader-elect=false --secure-port 0

# Records are cached for 30 seconds, which is the hard case for discovery.
cat >Corefile <<END
cluster.local {
  bind 10.77.0.1
  errors
  kubernetes cluster.local {
    kubeconfig /lab/kube/admin.conf lab
    pods insecure
    ttl 30
  }
  cache 30
  loadbalance
}
. {
  bind 10.77.0.1
  template ANY ANY {
    rcode NXDOMAIN
  }
}
END
daemon coredns.log /opt/coredns/bin/coredns -conf Corefile

for n in 1 2 3; do
  node.sh start $n
  ip route add 10.244.$n.0/24 via 10.77.0.1$n
done

kubectl apply -f - >/dev/null <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: { name: local, annotations: { storageclass.kubernetes.io/is-default-class: "true" } }
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
for n in 1 2 3; do for v in {1..8}; do
  mkdir -p /lab/volumes/n$n-$v
  cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: { name: n$n-$v }
spec:
  storageClassName: local
  capacity: { storage: 8Gi }
  accessModes: [ReadWriteOnce]
  local: { path: /lab/volumes/n$n-$v }
  nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [{ key: kubernetes.io/hostname, operator: In, values: [n$n] }] }] } }
END
done; done | kubectl apply -f - >/dev/null

await 240 kubectl wait --for condition=Ready --timeout 1s node/n{1,2,3}
await 60 kubectl get serviceaccount default
kubectl label namespace default pod-security.kubernetes.io/enforce=restricted
kubectl get nodes -o wide
