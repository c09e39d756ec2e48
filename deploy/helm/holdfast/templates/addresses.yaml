{{- /* deploy/kubernetes/addresses.yaml and public.yaml explain the settings; a test keeps them equal. */}}
{{- if .Values.agents.enabled }}
{{- $public := .Values.agents.publicDns }}
{{- $ports := list }}
{{- $published := concat (list "dns" "dns-tcp") ($public.extraPorts | default list) }}
{{- $missing := $published }}
{{- range include "holdfast.ports" . | fromJsonArray }}
{{- if ne .service.name "http" }}
{{- $ports = append $ports .service }}
{{- $missing = without $missing .service.name }}
{{- end }}
{{- end }}
{{- if and $public.enabled $missing }}
{{- fail (printf "agents.publicDns: no listener has the port %s; enable it in agents.config" (first $missing)) }}
{{- end }}
apiVersion: v1
kind: Service
metadata: { name: holdfast, namespace: {{ quote .Release.Namespace }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: holdfast }
  ports:
    - { name: http, port: 7480, targetPort: http }
{{- range $n, $ip := .Values.agents.addresses }}
---
apiVersion: v1
kind: Service
metadata: { name: holdfast-{{ $n }}, namespace: {{ quote $.Release.Namespace }} }
spec:
  clusterIP: {{ $ip }}
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-{{ $n }} }
  ports: {{- toYaml $ports | nindent 4 }}
{{- if $public.enabled }}
{{- $own := dict }}
{{- if lt $n (len $public.perAgent) }}{{ $own = index $public.perAgent $n }}{{ end }}
---
apiVersion: v1
kind: Service
metadata:
  name: holdfast-{{ $n }}-dns
  namespace: {{ quote $.Release.Namespace }}
  annotations: {{ merge (dict) ($own.annotations | default dict) $public.annotations | toJson }}
spec:
  type: LoadBalancer
  {{- with $own.loadBalancerIP }}
  loadBalancerIP: {{ quote . }}
  {{- end }}
  externalTrafficPolicy: Local
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: holdfast-{{ $n }} }
  ports:
    {{- range $ports }}
    {{- if has .name $published }}
    - {{ toYaml . | indent 6 | trim }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
