{{/*
What voters, sidecars and node agents have in common.

"helm upgrade --reuse-values" takes the defaults of the old chart. So every template must work
without the values that the previous release lacks, and their defaults must be empty or false.
*/}}

{{/* The fields of every agent's container. It ends inside the list "env". */}}
{{- define "raftlock.agent" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Liveness does not depend on a leader: a restart would not help.
livenessProbe:
  httpGet: {path: /healthz, port: 7952}
  initialDelaySeconds: 30
  periodSeconds: 20
  timeoutSeconds: 10
  failureThreshold: 3
env:
  - {name: RAFTLOCK_METRICS_ADDR, value: ":7952"}
{{- end }}

{{/* The variables of agents that have the key. */}}
{{- define "raftlock.memberEnv" -}}
- name: RAFTLOCK_BIND
  valueFrom: {fieldRef: {fieldPath: status.podIP}}
# The agent looks here for the file raftlock.key.
- {name: CREDENTIALS_DIRECTORY, value: /run/credentials/raftlock}
{{ include "raftlock.items" .Values.env }}
{{- end }}

{{/* The items of a list that may be empty or missing, to continue another. */}}
{{- define "raftlock.items" -}}
{{ with . }}{{ toYaml . }}{{ end }}
{{- end }}

{{/* The fields of a container's securityContext that the Pod Security level "restricted" asks for. */}}
{{- define "raftlock.restricted" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* The fields of the pods that have only an agent. */}}
{{- define "raftlock.pod" -}}
# Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
enableServiceLinks: false
{{- with .Values.serviceAccountName }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The field "labels". The arguments are the chart's context and maps of labels, of which earlier ones win. */}}
{{- define "raftlock.labels" -}}
{{- $labels := dict }}
{{- range append (rest .) (first .).Values.commonLabels }}{{ $labels = merge $labels (default dict .) }}{{ end }}
{{- with $labels }}labels: {{- toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- define "raftlock.secretName" -}}
{{ .Values.existingSecret | default "raftlock" }}
{{- end }}

{{/* The source of the key's volume. If the Secret or its entry is missing, the pod's events name it. */}}
{{- define "raftlock.keyVolume" -}}
secret:
  secretName: {{ include "raftlock.secretName" . | quote }}
  items: [{key: raftlock.key, path: raftlock.key}]
  defaultMode: 288 # 0440
{{- end }}

{{/* The names of the voters' pods, separated by commas. */}}
{{- define "raftlock.voters" -}}
{{ range $i := until (int .Values.voters) }}{{ if $i }},{{ end }}raftlock-{{ $i }}{{ end }}
{{- end }}

{{/* The namespaces whose agents have the key, as a JSON list. */}}
{{- define "raftlock.namespaces" -}}
{{ prepend .Values.sidecar.namespaces .Release.Namespace | uniq | toJson }}
{{- end }}
