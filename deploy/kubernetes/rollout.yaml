# Restarts outdated agents, each only while all others are ready. After each change to the pods of agents.yaml, run:
#   kubectl replace --force -f rollout.yaml
apiVersion: v1
kind: ServiceAccount
metadata: { name: holdfast-rollout, namespace: holdfast }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: holdfast-rollout, namespace: holdfast }
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [holdfast], verbs: [get, patch] }
  - { apiGroups: [""], resources: [pods], resourceNames: [holdfast-0, holdfast-1, holdfast-2], verbs: [get, delete] }
  - { apiGroups: [""], resources: [pods/eviction], resourceNames: [holdfast-0, holdfast-1, holdfast-2], verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: holdfast-rollout, namespace: holdfast }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: holdfast-rollout }
subjects:
  - { kind: ServiceAccount, name: holdfast-rollout, namespace: holdfast }
---
apiVersion: batch/v1
kind: Job
metadata: { name: holdfast-rollout, namespace: holdfast }
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: { app.kubernetes.io/name: holdfast-rollout }
    spec:
      restartPolicy: Never
      serviceAccountName: holdfast-rollout
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 7443
        runAsGroup: 7443
        fsGroup: 7443
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: rollout
          image: registry.example.com/holdfast:0.3.0
          command: [/usr/bin/holdfast-kubernetes]
          args: [rollout, holdfast, --namespace=holdfast, --wait=15m]
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
