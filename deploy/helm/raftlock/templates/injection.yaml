{{- if include "raftlock.injection" . }}
{{- $namespaces := include "raftlock.namespaces" . | fromJsonArray }}
{{- include "raftlock.policy" (dict "chart" . "role" "forwarder" "name" "raftlock-sidecar" "namespaces" $namespaces) }}
{{- end }}
