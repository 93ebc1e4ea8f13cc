# A pool of identical pods without disks. docs/operations/without-disks.md says how to create the secret, and which image to set.
apiVersion: v1
kind: Service
metadata: { name: paxmesh }
spec:
  selector: { app: paxmesh }
  ports: [{ port: 7001 }]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: paxmesh }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: paxmesh } }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: paxmesh }
spec:
  # One for each node. A fourth would take over from a pod that has crashed.
  replicas: 3
  # A new pod waits for the node before an old one gives it up.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  selector: { matchLabels: { app: paxmesh } }
  template:
    metadata: { labels: { app: paxmesh } }
    spec:
      # A pod waits for up to ten minutes while another node is read from Redis. With a small state, it stops within seconds.
      terminationGracePeriodSeconds: 660
      securityContext: { runAsNonRoot: true, seccompProfile: { type: RuntimeDefault } }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: paxmesh } }
      containers:
        - name: paxmesh
          image: paxmesh
          ports: [{ containerPort: 7001 }]
          # PAXMESH_STORE, PAXMESH_CLUSTER_SECRET, PAXMESH_TOKENS, and PAXMESH_TOKEN for the command paxmesh in this container.
          envFrom: [{ secretRef: { name: paxmesh } }]
          # Gives the service time to notice that a pod is leaving.
          env: [{ name: PAXMESH_DRAIN_MS, value: '5000' }]
          readinessProbe: { httpGet: { path: /readyz, port: 7001 }, periodSeconds: 2 }
          livenessProbe:
            httpGet: { path: /livez, port: 7001 }
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          resources: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 1Gi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
