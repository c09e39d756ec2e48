{{- /* deploy/kubernetes/agents.yaml explains the settings; a test keeps the two equal. */}}
{{- $agents := .Values.agents }}
{{- if $agents.enabled }}
{{- $config := include "holdfast.config" . | trim }}
{{- $replicas := len $agents.addresses }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace "holdfast" | dig "spec" "replicas" 0 | int }}
{{- if gt $running $replicas }}
{{- fail (printf "agents.addresses: stopping %d of %d agents could lose the quorum; first remove them with `holdfast cluster remove`, then run `kubectl -n %s scale statefulset/holdfast --replicas=%d`" (sub $running $replicas) $running .Release.Namespace $replicas) }}
{{- end }}
{{- $spread := include "holdfast.spread" . | fromYaml }}
{{- range $kind, $rules := $agents.affinity }}{{ $_ := set $spread.affinity $kind $rules }}{{ end }}
{{- $scheduling := merge (omit $agents "affinity") $spread }}
{{- /* Only pods of chart 0.2 mount the ConfigMap. It keeps their configuration while one of them is left. */}}
{{- $copy := $config }}
{{- range until $running }}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "holdfast-%d" .) }}
{{- if and $pod (not (dig "metadata" "annotations" "holdfast.internal/config" "" $pod)) }}
{{- $copy = lookup "v1" "ConfigMap" $.Release.Namespace "holdfast" | dig "data" "holdfast.toml" $config | trim }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata: { name: holdfast, namespace: {{ quote .Release.Namespace }} }
data:
  holdfast.toml: |
    {{- nindent 4 $copy }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: holdfast, namespace: {{ quote .Release.Namespace }} }
spec:
  serviceName: holdfast
  replicas: {{ $replicas }}
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: { partition: {{ dig "rollout" "enabled" true $agents | ternary $replicas 0 }} }
  minReadySeconds: 10
  persistentVolumeClaimRetentionPolicy: { whenDeleted: Retain, whenScaled: Retain }
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
  template:
    metadata:
      labels: {{ merge (dict "app.kubernetes.io/name" "holdfast") ($agents.podLabels | default dict) | toJson }}
      annotations: {{ merge (dict "holdfast.internal/config" $config) ($agents.podAnnotations | default dict) | toJson }}
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 30
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- include "holdfast.scheduling" $scheduling | indent 6 }}
      containers:
        - name: agent
          {{- include "holdfast.container" (include "holdfast.image" .) | nindent 10 }}
          args: [agent, --config, /etc/holdfast/holdfast.toml, --set, POD=$(POD), --set, POD_IP=$(POD_IP)]
          env:
            - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
          ports:
            {{- range include "holdfast.ports" . | fromJsonArray }}
            - {{ toYaml .container | indent 14 | trim }}
            {{- end }}
          startupProbe:
            httpGet: { path: /healthz, port: http }
            periodSeconds: 2
            failureThreshold: 300
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
            failureThreshold: 12
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          resources: {{ toJson $agents.resources }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/holdfast }
            - { name: configuration, mountPath: /etc/holdfast, readOnly: true }
            - { name: keys, mountPath: /etc/holdfast-keys, readOnly: true }
            - { name: scratch, mountPath: /tmp }
      volumes:
        {{- include "holdfast.configVolume" . | nindent 8 }}
        - { name: keys, secret: { secretName: {{ quote $agents.secret }}, defaultMode: 288 } }
        - { name: scratch, emptyDir: {} }
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $agents.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote $agents.storage.size }} }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: holdfast, namespace: {{ quote .Release.Namespace }} }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast }
{{- end }}
