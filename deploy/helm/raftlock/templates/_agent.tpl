{{/* What voters, sidecars and node agents have in common. */}}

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
  - name: RAFTLOCK_BIND
    valueFrom: {fieldRef: {fieldPath: status.podIP}}
  - {name: RAFTLOCK_METRICS_ADDR, value: ":7952"}
  # The agent looks here for the file raftlock.key.
  - {name: CREDENTIALS_DIRECTORY, value: /run/credentials/raftlock}
  {{- with .Values.env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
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
automountServiceAccountToken: false
# Without this, a Service named raftlock-peer sets RAFTLOCK_PEER_PORT here.
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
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

{{/* The namespaces that have agents, as a JSON list. */}}
{{- define "raftlock.namespaces" -}}
{{ prepend .Values.sidecar.namespaces .Release.Namespace | uniq | toJson }}
{{- end }}
