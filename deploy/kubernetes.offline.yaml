# A pod in which you can restore or recover the store of paxmesh-0 while all nodes are stopped. docs/operations/kubernetes.md has the steps.
apiVersion: v1
kind: Pod
metadata: { name: offline }
spec:
  restartPolicy: Never
  terminationGracePeriodSeconds: 1
  securityContext: { runAsNonRoot: true, fsGroup: 1000, seccompProfile: { type: RuntimeDefault } }
  containers:
    - name: offline
      image: paxmesh
      args: [sleep, infinity]
      env:
        - { name: PAXMESH_NODE, value: paxmesh-0 }
        - { name: PAXMESH_URL_ADVERTISED, value: 'http://paxmesh-0:7001' }
        # A restore from standard input keeps a copy of the backup here.
        - { name: TMPDIR, value: /data }
      securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
      volumeMounts: [{ name: data, mountPath: /data }]
  volumes:
    - { name: data, persistentVolumeClaim: { claimName: data-paxmesh-0 } }
