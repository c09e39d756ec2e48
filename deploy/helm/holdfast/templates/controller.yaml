{{- $controller := .Values.controller }}
{{- if $controller.enabled }}
{{- $endpoints := $controller.endpoints }}
{{- if not $endpoints }}
{{- range .Values.agents.addresses }}{{ $endpoints = append $endpoints (printf "%s:7444" .) }}{{ end }}
{{- end }}
{{- if not $endpoints }}{{ fail "controller.endpoints: list the API addresses of the agents, as HOST:PORT" }}{{ end }}
{{- $seconds := 0 }}
{{- range $unit, $size := dict "h" 3600 "m" 60 "s" 1 }}
{{- $seconds = regexFind (print "[0-9]+" $unit) $controller.lease | trimSuffix $unit | atoi | mul $size | add $seconds }}
{{- end }}
{{- if or (lt $seconds 5) (gt $seconds 86400) }}{{ fail "controller.lease: a lease lasts from 5s to 24h" }}{{ end }}
apiVersion: apps/v1
kind: Deployment
metadata: { name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
spec:
  # Only the newest controller is active. Endpoints stay while none runs.
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels: { app.kubernetes.io/name: holdfast-controller }
  template:
    metadata:
      labels: {{ merge (dict "app.kubernetes.io/name" "holdfast-controller") ($controller.podLabels | default dict) | toJson }}
      {{- with $controller.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      serviceAccountName: holdfast-controller
      {{- include "holdfast.pod" . | nindent 6 }}
      {{- include "holdfast.scheduling" $controller | indent 6 }}
      containers:
        - name: controller
          {{- include "holdfast.container" (include "holdfast.image" .) | nindent 10 }}
          command: [/usr/bin/holdfast-kubernetes]
          args:
            - --cluster={{ $controller.cluster }}
            - --lease={{ $controller.lease }}
            - --namespace={{ .Release.Namespace }}
            - --listen=0.0.0.0:7481
            - --ca=/etc/holdfast-keys/ca.crt
            - --cert=/etc/holdfast-keys/tls.crt
            - --key=/etc/holdfast-keys/tls.key
            {{- range $endpoints }}
            - {{ printf "--endpoint=%s" . | quote }}
            {{- end }}
            {{- range $controller.allow }}
            - {{ printf "--allow=%s" . | quote }}
            {{- end }}
          ports:
            - { name: http, containerPort: 7481 }
          livenessProbe:
            httpGet: { path: /healthz, port: http }
            timeoutSeconds: 5
          readinessProbe:
            httpGet: { path: /readyz, port: http }
          resources: {{ toJson $controller.resources }}
          volumeMounts:
            - { name: keys, mountPath: /etc/holdfast-keys, readOnly: true }
      volumes:
        # 288 is mode 0440.
        - { name: keys, secret: { secretName: {{ quote $controller.secret }}, defaultMode: 288 } }
---
apiVersion: v1
kind: ServiceAccount
metadata: { name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: { name: holdfast-controller }
rules:
  - { apiGroups: [""], resources: [services], verbs: [list, watch] }
  - { apiGroups: [networking.k8s.io], resources: [ingresses], verbs: [list, watch] }
  - { apiGroups: [gateway.networking.k8s.io], resources: [gateways], verbs: [list, watch] }
  - { apiGroups: [holdfast.internal], resources: [holdfastservices], verbs: [list, watch] }
  - { apiGroups: [holdfast.internal], resources: [holdfastservices/status], verbs: [patch] }
  - { apiGroups: [events.k8s.io], resources: [events], verbs: [create] }
  # Its UID tells this cluster's lease from that of another with the same name.
  - { apiGroups: [""], resources: [namespaces], resourceNames: [kube-system], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: { name: holdfast-controller }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: holdfast-controller }
subjects:
  - { kind: ServiceAccount, name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
---
# The Lease that elects the active controller. RBAC cannot restrict `create` to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: { name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
rules:
  - { apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create] }
  - { apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [holdfast-controller-{{ $controller.cluster }}], verbs: [get, update] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: { name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: holdfast-controller }
subjects:
  - { kind: ServiceAccount, name: holdfast-controller, namespace: {{ quote .Release.Namespace }} }
---
# Whoever may annotate the Services of a namespace may also manage its HoldfastServices.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: holdfast-edit
  labels: { rbac.authorization.k8s.io/aggregate-to-edit: "true" }
rules:
  - { apiGroups: [holdfast.internal], resources: [holdfastservices], verbs: [get, list, watch, create, update, patch, delete] }
{{- end }}
