# An application that embeds the store, on ephemeral disks. Create its secret first:
#   openssl rand -hex 32 | kubectl create secret generic app-peers --from-file=secret=/dev/stdin
apiVersion: apps/v1
kind: Deployment
metadata:
  name: app
spec:
  replicas: 3
  strategy:
    # An old pod stops only after its replacement has the data. Recreate would delete every copy.
    type: RollingUpdate
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: app }
  template:
    metadata:
      labels: { app: app, quorate-cluster: app }
    spec:
      # Covers the preStop hook, requests in flight, and closing the store.
      terminationGracePeriodSeconds: 45
      # Losing one node must not lose two voters.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          # While a node is drained, its pod waits for a third node instead of joining another voter for good.
          minDomains: 3
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: { app: app }
          matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: app
          image: registry.example/app:1
          env:
            - { name: PORT, value: "8080" }
            - { name: QUORATE_DATA, value: /data/quorate }
            - { name: QUORATE_DISCOVER, value: "dns:app-peers:2380" }
            # Set this to "true" after the first rollout, so that deleting all pods stops the application instead of emptying it.
            - { name: QUORATE_NO_BOOTSTRAP, value: "false" }
            - name: POD_IP
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            # Lets a new pod join before cached DNS responses list it. With IPv6, write "[$(POD_IP)]:2380".
            - { name: QUORATE_PEER_ADDRESS, value: "$(POD_IP):2380" }
            # With more than three pods, this keeps the voters on different nodes.
            - name: QUORATE_ZONE
              valueFrom:
                fieldRef: { fieldPath: status.hostIP }
            - name: QUORATE_SECRET
              valueFrom:
                secretKeyRef: { name: app-peers, key: secret }
          ports:
            - { name: http, containerPort: 8080 }
            - { name: peer, containerPort: 2380 }
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
          # Liveness must not depend on a quorum, or an outage would restart every pod.
          livenessProbe:
            httpGet: { path: /livez, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # Keeps serving until the proxies have stopped sending requests to this pod.
            preStop:
              sleep: { seconds: 5 }
          resources:
            requests: { cpu: 250m, memory: 1Gi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /data }
      volumes:
        # Survives a restart of the container, but not the deletion of the pod.
        - { name: data, emptyDir: {} }
---
# Discovery. It must list pods before they are ready, because they become ready only after they have found each other.
apiVersion: v1
kind: Service
metadata:
  name: app-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  # Only pods that run the store may have this label. Any other listed pod keeps a new cluster from forming.
  selector: { quorate-cluster: app }
  ports:
    - { name: peer, port: 2380, targetPort: peer }
---
apiVersion: v1
kind: Service
metadata:
  name: app
spec:
  selector: { app: app }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: app
spec:
  maxUnavailable: 1
  # Never AlwaysAllow: without a quorum all pods are unready, and a drain would delete the last copy of the data.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: { app: app }
