{{- /* deploy/kubernetes/rollout.yaml has the same account and rollout Job; a test keeps them equal. */}}
{{- $agents := .Values.agents }}
{{- if and $agents.enabled (dig "rollout" "enabled" true $agents) }}
{{- $rollout := $agents.rollout | default dict }}
{{- /* Images before 0.3 have no rollout command. */}}
{{- $tag := regexMatch "^v?0\\.[12]\\." (.Values.image.tag | default "") | ternary "" .Values.image.tag }}
{{- $image := printf "%s:%s" .Values.image.repository (coalesce $rollout.imageTag $tag .Chart.AppVersion) }}
{{- $scheduling := pick $agents "nodeSelector" "tolerations" "priorityClassName" }}
{{- $_ := set $scheduling "affinity" (pick ($agents.affinity | default dict) "nodeAffinity") }}
{{- $resources := $rollout.resources | default (fromYaml "{ requests: { cpu: 10m, memory: 64Mi }, limits: { memory: 512Mi } }") }}
{{- $labels := merge (dict "app.kubernetes.io/name" "holdfast-rollout") ($rollout.podLabels | default dict) }}
{{- $config := include "holdfast.config" . | trim }}
{{- /* The check has no agent's volume, so it cannot see paths there other than the data directory. */}}
{{- $usesVolume := gt (regexFindAll "/var/lib/holdfast" $config -1 | len) 1 }}
{{- $pods := list }}
{{- range $n, $_ := $agents.addresses }}{{ $pods = append $pods (printf "holdfast-%d" $n) }}{{ end }}
apiVersion: v1
kind: ServiceAccount
metadata: { name: holdfast-rollout, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: holdfast-rollout, namespace: {{ quote .Release.Namespace }} }
rules:
  - { apiGroups: [apps], resources: [statefulsets], resourceNames: [holdfast], verbs: [get, patch] }
  - { apiGroups: [""], resources: [pods], resourceNames: {{ toJson $pods }}, verbs: [get, delete] }
  - { apiGroups: [""], resources: [pods/eviction], resourceNames: {{ toJson $pods }}, verbs: [create] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: holdfast-rollout, namespace: {{ quote .Release.Namespace }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: holdfast-rollout }
subjects:
  - { kind: ServiceAccount, name: holdfast-rollout, namespace: {{ quote .Release.Namespace }} }
---
# Refuses a missing image or an invalid configuration before it costs an agent.
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-check
  namespace: {{ quote .Release.Namespace }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {{ merge (dict "holdfast.internal/config" $config) ($rollout.podAnnotations | default dict) | toJson }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- include "holdfast.scheduling" $scheduling | indent 6 }}
      containers:
        - name: configuration
          {{- include "holdfast.container" (include "holdfast.image" .) | nindent 10 }}
          args: [check-config, /etc/holdfast/holdfast.toml, --set, POD=holdfast-0, --set, POD_IP=$(POD_IP){{ if $usesVolume }}, --syntax-only{{ end }}]
          env:
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          resources: {{ toJson $resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: configuration, mountPath: /etc/holdfast, readOnly: true }
            - { name: keys, mountPath: /etc/holdfast-keys, readOnly: true }
            - { name: scratch, mountPath: /tmp }
        - name: rollout-command
          {{- include "holdfast.container" $image | nindent 10 }}
          command: [/usr/bin/holdfast-kubernetes, rollout, --version]
          resources: {{ toJson $resources }}
      volumes:
        - { name: data, emptyDir: {} }
        - { name: scratch, emptyDir: {} }
        {{- include "holdfast.configVolume" . | nindent 8 }}
        - { name: keys, secret: { secretName: {{ quote $agents.secret }}, defaultMode: 288 } }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: holdfast-rollout
  namespace: {{ quote .Release.Namespace }}
  annotations:
    helm.sh/hook: post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {{ $rollout.podAnnotations | default dict | toJson }}
    spec:
      restartPolicy: Never
      serviceAccountName: holdfast-rollout
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- include "holdfast.scheduling" $scheduling | indent 6 }}
      containers:
        - name: rollout
          {{- include "holdfast.container" $image | nindent 10 }}
          command: [/usr/bin/holdfast-kubernetes]
          args: [rollout, holdfast, --namespace={{ .Release.Namespace }}, --wait={{ $rollout.wait | default "15m" }}]
          resources: {{ toJson $resources }}
{{- end }}
