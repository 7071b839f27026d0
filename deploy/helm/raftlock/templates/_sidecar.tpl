{{/* What a pod gets with its sidecar, for the admission policy and the Kustomize component. */}}

{{/* Fields of the pod's spec. The arguments are the chart's context and the domain of the voters' Services. */}}
{{- define "raftlock.sidecar" -}}
{{- $chart := index . 0 -}}
initContainers:
  - name: raftlock
    # A native sidecar: it starts before the application, and stops after it.
    restartPolicy: Always
    {{- include "raftlock.agent" $chart | nindent 4 }}
      {{- include "raftlock.memberEnv" $chart | nindent 6 }}
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: POD_NAMESPACE
        valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
      - {name: RAFTLOCK_NAME, value: $(POD_NAME).$(POD_NAMESPACE)}
      - {name: RAFTLOCK_ROLE, value: forwarder}
      - {name: RAFTLOCK_JOIN, value: "raftlock-join{{ index . 1 }},raftlock{{ index . 1 }}"}
      {{- include "raftlock.items" $chart.Values.sidecar.env | nindent 6 }}
    ports:
      - {name: rl-metrics, containerPort: 7952}
    # The application starts when the socket answers, with or without a leader. A mesh would
    # send an HTTP probe through its proxy, which may start only after this probe has succeeded.
    startupProbe:
      exec: {command: [/usr/bin/raftlock, status, --want, alive]}
      periodSeconds: 1
      timeoutSeconds: 6
      failureThreshold: 60
    resources: {{ toJson $chart.Values.sidecar.resources }}
    securityContext:
      runAsNonRoot: true
      {{- if not $chart.Values.omitIDs }}
      runAsUser: 65532
      runAsGroup: 65532
      {{- end }}
      {{- include "raftlock.restricted" . | nindent 6 }}
    volumeMounts:
      - {name: raftlock, mountPath: /run/raftlock}
      - {name: raftlock-data, mountPath: /var/lib/raftlock}
      - {name: raftlock-key, mountPath: /run/credentials/raftlock, readOnly: true}
      {{- include "raftlock.items" $chart.Values.extraVolumeMounts | nindent 6 }}
      {{- include "raftlock.items" $chart.Values.sidecar.extraVolumeMounts | nindent 6 }}
volumes:
  - name: raftlock
    emptyDir: {medium: Memory, sizeLimit: 1Mi}
  - name: raftlock-data
    emptyDir: {}
  - name: raftlock-key
    {{- include "raftlock.keyVolume" $chart | nindent 4 }}
  {{- include "raftlock.items" $chart.Values.extraVolumes | nindent 2 }}
  {{- include "raftlock.items" $chart.Values.sidecar.extraVolumes | nindent 2 }}
{{- end }}

{{/* What follows the name of a Service of the voters, for pods in other namespaces. */}}
{{- define "raftlock.domain" -}}
.{{ .Release.Namespace }}.svc{{ with .Values.clusterDomain }}.{{ . }}{{ end }}
{{- end }}

{{/* Turns a value into a CEL literal. CEL wants one type in each list and map, hence dyn. */}}
{{- define "raftlock.cel" -}}
{{- if kindIs "map" . -}}
dyn({ {{- range $key, $value := . }}{{ toJson $key }}: {{ include "raftlock.cel" $value }}, {{ end -}} })
{{- else if kindIs "slice" . -}}
dyn([ {{- range . }}{{ include "raftlock.cel" . }}, {{ end -}} ])
{{- else -}}
dyn({{ toJson . }})
{{- end -}}
{{- end }}

{{/* The apiVersion of the admission policy, or nothing if none is to be installed. */}}
{{- define "raftlock.injection" -}}
{{- if not .Values.sidecar.injection -}}
{{- else if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1/MutatingAdmissionPolicy" -}}
admissionregistration.k8s.io/v1
{{- else if .Capabilities.APIVersions.Has "admissionregistration.k8s.io/v1beta1/MutatingAdmissionPolicy" -}}
admissionregistration.k8s.io/v1beta1
{{- end -}}
{{- end }}
