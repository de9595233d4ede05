# Six hosts of server.ts in three zones. The image must have this example in /app, and the command `quorate`. Create the secret first:
#   openssl rand -hex 32 | kubectl create secret generic shops-peers --from-file=secret=/dev/stdin
# It needs Kubernetes 1.35 or newer, which gives each pod its node's zone as a label. See docs/guides/hosts.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: shops
spec:
  # To grow, raise this by a multiple of three, and add each new host with `quorate member add`. To shrink, retire the last hosts first.
  replicas: 6
  serviceName: shops-peers
  # OrderedReady would wait forever for the first pod, which cannot become ready alone.
  podManagementPolicy: Parallel
  # With Parallel, a RollingUpdate can stop a host while another is down, and it ignores the disruption budget. After changing this
  # file, run: sh ../deploy/kubernetes/update-servers.sh NAMESPACE shops
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: shops }
  template:
    metadata:
      labels: { app: shops }
    spec:
      # Covers the preStop hook, requests in flight, and handing over the objects that this host leads.
      terminationGracePeriodSeconds: 30
      # Each object has one replica in each zone, so the zones need equal numbers of hosts.
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app: shops }
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: shops
          image: registry.example/shops:1
          command: [node, /app/objects/server.js, $(POD_NAME)]
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            # The initial members identify the cluster, so this list never changes.
            - { name: HOSTS, value: "shops-0,shops-1,shops-2,shops-3,shops-4,shops-5" }
            - { name: PEER_DOMAIN, value: shops-peers }
            - { name: DATA, value: /data }
            # Commands in the pod, such as `quorate group list`, use the local socket in this directory.
            - { name: QUORATE_DATA, value: /data/$(POD_NAME) }
            - name: ZONE
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
            - name: SECRET
              valueFrom:
                secretKeyRef: { name: shops-peers, key: secret }
          ports:
            - { name: http, containerPort: 7500 }
            - { name: peer, containerPort: 7400 }
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          lifecycle:
            # Keeps serving until the proxies have stopped sending requests to this pod.
            preStop:
              sleep: { seconds: 5 }
          resources:
            requests: { cpu: "1", memory: 2Gi }
            limits: { memory: 2Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 16Gi }
---
# Gives each host a stable name. It must list pods before they are ready, because they become ready only after they have connected.
apiVersion: v1
kind: Service
metadata:
  name: shops-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: shops }
  ports:
    - { name: peer, port: 7400, targetPort: peer }
---
# Any host serves any object, so requests need no affinity.
apiVersion: v1
kind: Service
metadata:
  name: shops
spec:
  selector: { app: shops }
  ports:
    - { name: http, port: 80, targetPort: http }
---
# Two hosts that are down can hold two of an object's three replicas.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shops
spec:
  maxUnavailable: 1
  # Lets a fix reach hosts that are all unready. Their data stays on the volumes.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: shops }
