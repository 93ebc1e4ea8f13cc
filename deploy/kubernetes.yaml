# Three nodes. docs/operations/kubernetes.md says how to create the secret, and which image to set.
# Clients use this service, which leads only to nodes that are ready.
apiVersion: v1
kind: Service
metadata: { name: paxmesh }
spec:
  selector: { app: paxmesh }
  ports: [{ port: 7001 }]
---
# The nodes reach each other through one service for each pod, even before they're ready. Its address stays the same when the pod is
# replaced. The pod's own DNS name would point to the old pod for as long as it's cached, which delays each restart by up to 30 seconds.
# There are enough of them for five replicas.
apiVersion: v1
kind: Service
metadata: { name: paxmesh-0 }
spec: { selector: { statefulset.kubernetes.io/pod-name: paxmesh-0 }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
apiVersion: v1
kind: Service
metadata: { name: paxmesh-1 }
spec: { selector: { statefulset.kubernetes.io/pod-name: paxmesh-1 }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
apiVersion: v1
kind: Service
metadata: { name: paxmesh-2 }
spec: { selector: { statefulset.kubernetes.io/pod-name: paxmesh-2 }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
apiVersion: v1
kind: Service
metadata: { name: paxmesh-3 }
spec: { selector: { statefulset.kubernetes.io/pod-name: paxmesh-3 }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
apiVersion: v1
kind: Service
metadata: { name: paxmesh-4 }
spec: { selector: { statefulset.kubernetes.io/pod-name: paxmesh-4 }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
# The headless service that a StatefulSet needs. Its name resolves to all pods, which is useful for scraping their metrics.
apiVersion: v1
kind: Service
metadata: { name: paxmesh-peers }
spec: { clusterIP: None, selector: { app: paxmesh }, ports: [{ port: 7001 }], publishNotReadyAddresses: true }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: paxmesh }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: paxmesh } }
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: paxmesh }
spec:
  serviceName: paxmesh-peers
  replicas: 3
  # The first three pods need each other to become ready.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: paxmesh } }
  template:
    metadata: { labels: { app: paxmesh } }
    spec:
      # Two minutes longer than preStop can take.
      terminationGracePeriodSeconds: 3730
      securityContext: { runAsNonRoot: true, fsGroup: 1000, seccompProfile: { type: RuntimeDefault } }
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { app: paxmesh } } }
      containers:
        - name: paxmesh
          image: paxmesh
          args: [paxmesh, serve, --join]
          ports: [{ containerPort: 7001 }]
          # PAXMESH_CLUSTER_SECRET, PAXMESH_TOKENS, and PAXMESH_TOKEN for the command paxmesh in this container.
          envFrom: [{ secretRef: { name: paxmesh } }]
          env:
            - { name: PAXMESH_NODE, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: PAXMESH_URL_ADVERTISED, value: 'http://$(PAXMESH_NODE):7001' }
            # These pods create the cluster. Later ones ask them to join, so keep the list when you change `replicas`.
            - name: PAXMESH_MEMBERS
              value: paxmesh-0=http://paxmesh-0:7001,paxmesh-1=http://paxmesh-1:7001,paxmesh-2=http://paxmesh-2:7001
          # A rollout waits while another member is down, because stopping this one could cost the majority. A pod that cannot
          # serve itself stops immediately. The pause gives clients and services time to notice that the pod is leaving.
          lifecycle: { preStop: { exec: { command: [sh, -c, paxmesh status --wait 1h --others; sleep 5] } } }
          readinessProbe: { httpGet: { path: /readyz, port: 7001 }, periodSeconds: 2 }
          livenessProbe:
            httpGet: { path: /livez, port: 7001 }
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          # A node reads its checkpoint and its log before it listens, and gets ten minutes for that. The pod can't be ready until
          # this probe has succeeded, so it runs every second.
          startupProbe:
            httpGet: { path: /livez, port: 7001 }
            periodSeconds: 1
            failureThreshold: 600
            terminationGracePeriodSeconds: 30
          resources: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 1Gi } }
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts: [{ name: data, mountPath: /data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 20Gi } } }
