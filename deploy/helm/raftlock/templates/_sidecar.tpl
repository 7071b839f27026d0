{{/* What a pod gets with its sidecar, for the admission policy and the Kustomize component. */}}

{{/*
Fields of the pod's spec. The argument has the chart's context, the domain of the voters' Services,
and the role. For a tenant it also has the pins, or else the sidecar takes them from a ConfigMap.
*/}}
{{- define "raftlock.sidecar" -}}
{{- $values := .chart.Values }}
{{- $tenant := eq .role "tenant" -}}
initContainers:
  - name: raftlock
    # A native sidecar: it starts before the application, and stops after it.
    restartPolicy: Always
    {{- if and $tenant (not .pins) }}
    # It has RAFTLOCK_SERVER_PIN, and may have other settings, such as RAFTLOCK_PREFIX.
    envFrom: [{configMapRef: {name: raftlock-tenant}}]
    {{- end }}
    {{- include "raftlock.agent" .chart | nindent 4 }}
      {{- if $tenant }}
      - name: RAFTLOCK_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - {name: RAFTLOCK_TOKEN_FILE, value: /run/credentials/raftlock/token}
      {{- with .pins }}
      - {name: RAFTLOCK_SERVER_PIN, value: {{ quote . }}}
      {{- end }}
      {{- else }}
      {{- include "raftlock.memberEnv" .chart | nindent 6 }}
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: POD_NAMESPACE
        valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
      - {name: RAFTLOCK_NAME, value: $(POD_NAME).$(POD_NAMESPACE)}
      {{- end }}
      - {name: RAFTLOCK_ROLE, value: {{ .role }}}
      - {name: RAFTLOCK_JOIN, value: "raftlock-join{{ .domain }},raftlock{{ .domain }}"}
      {{- include "raftlock.items" $values.sidecar.env | nindent 6 }}
    ports:
      - {name: rl-metrics, containerPort: 7952}
    # The application starts when the socket answers, with or without a leader. A mesh would
    # send an HTTP probe through its proxy, which may start only after this probe has succeeded.
    startupProbe:
      exec: {command: [/usr/bin/raftlock, status, --want, alive]}
      periodSeconds: 1
      timeoutSeconds: 6
      failureThreshold: 60
    resources: {{ toJson $values.sidecar.resources }}
    securityContext:
      runAsNonRoot: true
      {{- if not $values.omitIDs }}
      runAsUser: 65532
      runAsGroup: 65532
      {{- end }}
      {{- include "raftlock.restricted" . | nindent 6 }}
    volumeMounts:
      - {name: raftlock, mountPath: /run/raftlock}
      - {name: raftlock-data, mountPath: /var/lib/raftlock}
      - {name: raftlock-{{ ternary "token" "key" $tenant }}, mountPath: /run/credentials/raftlock, readOnly: true}
      {{- include "raftlock.items" (ternary list $values.extraVolumeMounts $tenant) | nindent 6 }}
      {{- include "raftlock.items" $values.sidecar.extraVolumeMounts | nindent 6 }}
volumes:
  - name: raftlock
    emptyDir: {medium: Memory, sizeLimit: 1Mi}
  - name: raftlock-data
    emptyDir: {}
  {{- if $tenant }}
  - name: raftlock-token
    # Kubelet renews a token after 80% of its life, so the API server may be down for over 4 hours.
    projected:
      sources:
        - serviceAccountToken: {path: token, audience: raftlock.{{ .chart.Release.Namespace }}, expirationSeconds: 86400}
  {{- else }}
  - name: raftlock-key
    {{- include "raftlock.keyVolume" .chart | nindent 4 }}
  {{- include "raftlock.items" $values.extraVolumes | nindent 2 }}
  {{- end }}
  {{- include "raftlock.items" $values.sidecar.extraVolumes | nindent 2 }}
{{- end }}

{{/* What follows the name of a Service of the voters, for pods in other namespaces. */}}
{{- define "raftlock.domain" -}}
.{{ .Release.Namespace }}.svc{{ with .Values.clusterDomain }}.{{ . }}{{ end }}
{{- end }}
