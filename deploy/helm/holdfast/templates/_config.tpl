{{/* The agents' configuration as JSON: the defaults, overridden by `extraConfig` and then by `config`. */}}
{{- define "holdfast.settings" -}}
{{- $agents := .Values.agents }}
{{- $settings := include "holdfast.defaults" $agents | fromYaml }}
{{- /* Images before 0.3 derive no glue, and refuse the key. */}}
{{- if and $agents.publicDns.enabled (not (regexMatch "^v?0\\.[12]\\." (.Values.image.tag | default ""))) }}
  {{- range $n, $own := $agents.publicDns.perAgent }}
    {{- $public := $own.addresses | default (list $own.loadBalancerIP | compact) }}
    {{- if and $public (lt $n (len $agents.addresses)) }}
      {{- $_ := set (index $settings.cluster.members $n) "public_addresses" $public }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and $agents.extraConfig (include "holdfast.parsesToml" .) }}
  {{- /* Through `tpl`, because an older Helm refuses a chart that names an unknown function. */}}
  {{- $extra := tpl "{{ fromToml .Values.agents.extraConfig | toJson }}" . | fromJson }}
  {{- with $extra.Error }}{{ fail (print "agents.extraConfig is not valid TOML: " .) }}{{ end }}
  {{- range $key, $value := $extra }}
    {{- /* Chart 0.2 appended the text to [telemetry], so keys before the first section belong there. */}}
    {{- $entry := dict $key $value }}
    {{- $settings = mergeOverwrite $settings (kindIs "map" $value | ternary $entry (dict "telemetry" $entry)) }}
  {{- end }}
{{- end }}
{{- mergeOverwrite $settings ($agents.config | default dict | deepCopy) | toJson }}
{{- end }}

{{- define "holdfast.parsesToml" -}}
{{ if semverCompare ">=3.17.0-0" .Capabilities.HelmVersion.Version }}true{{ end }}
{{- end }}

{{- define "holdfast.defaults" -}}
node:
  name: ${POD}
  data_dir: /var/lib/holdfast/data
listen:
  peer: 0.0.0.0:7443
  api: 0.0.0.0:7444
  dns: ["${POD_IP}:5353"]
  http: 0.0.0.0:7480
cluster:
  id: {{ quote .clusterId }}
  members:
    {{- range $n, $ip := .addresses }}
    - { name: holdfast-{{ $n }}, region: {{ quote $.region }}, peer: "{{ $ip }}:7443", api: "{{ $ip }}:7444" }
    {{- end }}
tls:
  cert: /etc/holdfast-keys/${POD}.pem
  key: /etc/holdfast-keys/${POD}.key
  ca: /etc/holdfast-keys/ca.pem
secrets:
  keys: ["file:/etc/holdfast-keys/seal.key"]
telemetry:
  log: json
{{- end }}

{{/* holdfast.toml. Helm's `toToml` would write the integers of a values file as floats. */}}
{{- define "holdfast.config" -}}
{{- $settings := include "holdfast.settings" . | fromJson }}
{{- range $section := append (omit $settings "telemetry" | keys | sortAlpha) "telemetry" }}
  {{- with get $settings $section }}
    {{- printf "\n[%s]\n" $section }}
    {{- range $key, $value := . }}
      {{- if not (kindIs "invalid" $value) }}{{ printf "%s = %s\n" $key (include "holdfast.toml" $value) }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not (include "holdfast.parsesToml" .) }}{{ .Values.agents.extraConfig }}{{ end }}
{{- end }}

{{/* One value as inline TOML, without its null keys. */}}
{{- define "holdfast.toml" -}}
{{- $items := list }}
{{- if kindIs "map" . }}
  {{- range $key, $value := . }}
    {{- $name := regexMatch "^[\\w-]+$" $key | ternary $key (toRawJson $key) }}
    {{- if not (kindIs "invalid" $value) }}
      {{- $items = append $items (printf "%s = %s" $name (include "holdfast.toml" $value)) }}
    {{- end }}
  {{- end }}
  {{- printf "{ %s }" (join ", " $items) }}
{{- else if kindIs "slice" . }}
  {{- range . }}{{ $items = append $items (include "holdfast.toml" .) }}{{ end }}
  {{- printf "[%s]" (join ", " $items) }}
{{- else }}
  {{- toRawJson . }}
{{- end }}
{{- end }}

{{/* A pod carries its configuration in an annotation, so an upgrade changes it only by replacing the pod. */}}
{{- define "holdfast.configVolume" -}}
- name: configuration
  downwardAPI:
    items:
      - { path: holdfast.toml, fieldRef: { fieldPath: "metadata.annotations['holdfast.internal/config']" } }
{{- end }}
