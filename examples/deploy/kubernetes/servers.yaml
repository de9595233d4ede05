# Three servers with persistent volumes. Clients connect to quorate:2379. Create the secret first:
#   openssl rand -hex 32 | kubectl create secret generic quorate-peers --from-file=secret=/dev/stdin
# The pods become ready once you have enabled authentication. See docs/guides/deployment.md.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  replicas: 3
  serviceName: quorate-peers
  # OrderedReady would wait forever for the first pod, which cannot become ready alone.
  podManagementPolicy: Parallel
  # With Parallel, a RollingUpdate can stop a server while another is down, and it ignores the disruption budget.
  # After changing this file, run update-servers.sh to replace the pods.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: { app: quorate }
  template:
    metadata:
      labels: { app: quorate }
    spec:
      terminationGracePeriodSeconds: 30
      # The Services below would otherwise add variables that start with QUORATE_.
      enableServiceLinks: false
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          # While a node is drained, its pod waits for a third node instead of joining another voter for good.
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: quorate }
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: quorate
          image: registry.example/app:1
          command: [quorate, serve]
          env:
            # Commands in the pod, such as `quorate backup -`, use the local socket in this directory, and need no login.
            - { name: QUORATE_DATA, value: /data/quorate }
            - { name: QUORATE_CLIENT_LISTEN, value: "0.0.0.0:2379" }
            - { name: QUORATE_DISCOVER, value: "dns:quorate-peers:2380" }
            # With persistent volumes, any two servers can resume after a full shutdown.
            - { name: QUORATE_MIN_VOTERS, value: "3" }
            # Set this to "true" after the first rollout, so that three empty volumes never become a new, empty cluster.
            - { name: QUORATE_NO_BOOTSTRAP, value: "false" }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            # Lets a new server join before cached DNS responses list it. A restarted server has a new address, and rejoins only
            # once DNS shows the move, which can take as long as records are cached. With IPv6, write "[$(POD_IP)]:2380".
            - { name: QUORATE_PEER_ADDRESS, value: "$(POD_IP):2380" }
            # With more than three pods, this keeps the voters on different nodes.
            - name: QUORATE_ZONE
              valueFrom:
                fieldRef: { fieldPath: status.hostIP }
            - name: QUORATE_SECRET
              valueFrom:
                secretKeyRef: { name: quorate-peers, key: secret }
          ports:
            - { name: client, containerPort: 2379 }
            - { name: peer, containerPort: 2380 }
          # Allows five minutes for loading the data.
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 2
            failureThreshold: 150
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: { path: /livez, port: client }
            timeoutSeconds: 5
            failureThreshold: 6
          resources:
            requests: { cpu: 500m, memory: 1Gi }
            limits: { memory: 1Gi }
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
          # At least ten times the quota, plus 1 GiB. The quota is about a quarter of the memory limit.
          requests: { storage: 8Gi }
---
# Discovery. It must list pods before they are ready, because they become ready only after they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: quorate }
  ports:
    - { name: peer, port: 2380, targetPort: peer }
---
# Clients must log in. Unless the pod network encrypts traffic, also enable TLS to protect their passwords: docs/guides/tls.md.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector: { app: quorate }
  ports:
    - { name: client, port: 2379, targetPort: client }
---
# Protects the quorum during drains and updates.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  # Lets a fix reach servers that are all unready. Their data stays on the volumes.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: quorate }
