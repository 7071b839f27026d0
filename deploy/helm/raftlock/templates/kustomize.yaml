{{- /* This is never installed. deploy/helm/render.sh makes the Kustomize components from it. */}}
{{- if .Values.kustomizeComponent -}}
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources: [socket.yaml]
patches:
  - target: {kind: Deployment|StatefulSet|DaemonSet|Job, labelSelector: raftlock.dev/sidecar=true}
    patch: |
      kind: Deployment
      metadata: {name: any}
      spec:
        {{- include "raftlock.podTemplate" . | nindent 8 }}
  - target: {kind: CronJob, labelSelector: raftlock.dev/sidecar=true}
    patch: |
      kind: CronJob
      metadata: {name: any}
      spec:
        jobTemplate:
          spec:
            {{- include "raftlock.podTemplate" . | nindent 12 }}
# A patch would have to know the names of the application's containers.
replacements:
  {{- range $list, $name := dict "env" "RAFTLOCK_SOCKET" "volumeMounts" "raftlock" }}
  - source: {kind: ConfigMap, name: raftlock-socket, fieldPath: {{ $list }}}
    targets:
      {{- range $kind := list "Deployment" "StatefulSet" "DaemonSet" "Job" "CronJob" }}
      - select: {kind: {{ $kind }}, labelSelector: raftlock.dev/sidecar=true}
        fieldPaths: ["spec.{{ if eq $kind "CronJob" }}jobTemplate.spec.{{ end }}template.spec.containers.*.{{ $list }}.[name={{ $name }}]"]
        options: {create: true}
      {{- end }}
  {{- end }}
# This runs last. With the object gone, several bases of one overlay can use the component.
transformers:
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: raftlock-socket}
    target: {kind: ConfigMap, name: raftlock-socket}
    patch: '{$patch: delete, kind: ConfigMap, metadata: {name: raftlock-socket}}'
{{- end }}

{{- define "raftlock.podTemplate" -}}
template:
  metadata:
    labels: {raftlock.dev/sidecar: "true"}
  spec:
    {{- if not .Values.omitIDs }}
    # Every container of the pod is in this group, and the socket and the credentials belong to it.
    securityContext: {fsGroup: 65532, fsGroupChangePolicy: OnRootMismatch}
    {{- end }}
    {{- if eq (toString .Values.kustomizeComponent) "tenant" }}
    {{- include "raftlock.sidecar" (dict "chart" . "role" "tenant" "domain" (include "raftlock.domain" .)) | nindent 4 }}
    {{- else }}
    {{- include "raftlock.sidecar" (dict "chart" . "role" "forwarder" "domain" "") | nindent 4 }}
    {{- end }}
{{- end }}
