{{/*
An admission policy that gives labeled pods a sidecar. The argument is that of "raftlock.sidecar"
without the domain, and has the policy's name, its namespaces, and the prefixes of those that set one.
*/}}
{{- define "raftlock.policy" -}}
{{- $apiVersion := include "raftlock.injection" .chart }}
{{- $name := printf "%s.%s" .name .chart.Release.Namespace }}
{{- $pod := set . "domain" (include "raftlock.domain" .chart) | include "raftlock.sidecar" | fromYaml -}}
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicy
metadata:
  name: {{ $name }}
  {{- include "raftlock.labels" (list .chart) | nindent 2 }}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    objectSelector: {matchLabels: {raftlock.dev/sidecar: "true"}}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ toJson .namespaces }}}
  matchConditions:
    - name: has-no-sidecar-yet
      expression: "!object.spec.?initContainers.orValue([]).exists(c, c.name == 'raftlock')"
  mutations:
    # Every container of the pod is in the group fsGroup, and the socket and the credentials belong to it.
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: |
          Object{spec: Object.spec{
            {{- if not .chart.Values.omitIDs }}
            securityContext: object.spec.?securityContext.?fsGroup.hasValue() ? Object.spec.securityContext{} : Object.spec.securityContext{
              fsGroup: 65532,
              fsGroupChangePolicy: object.spec.?securityContext.?fsGroupChangePolicy.orValue("OnRootMismatch")
            },
            {{- end }}
            containers: object.spec.containers.map(c, Object.spec.containers{
              name: c.name,
              env: [Object.spec.containers.env{name: "RAFTLOCK_SOCKET", value: "/run/raftlock/raftlock.sock"}],
              volumeMounts: [Object.spec.containers.volumeMounts{name: "raftlock", mountPath: "/run/raftlock", readOnly: true}]
            })
          }}
    # ApplyConfiguration cannot set atomic fields, such as fieldRef.
    {{- range $field, $items := $pod }}
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.spec.{{ $field }}) ? [] : [JSONPatch{op: "add", path: "/spec/{{ $field }}", value: []}]) + [
          {{- range $items }}
            JSONPatch{op: "add", path: "/spec/{{ $field }}/-", value: {{ include "raftlock.cel" . }}},
          {{- end }}
          ]
    {{- end }}
    {{- with .prefixes }}
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          request.namespace in {{ toJson . }} ? [JSONPatch{
            op: "add",
            path: "/spec/initContainers/" + string(size(object.spec.initContainers) - 1) + "/args",
            value: ["--prefix=" + {{ toJson . }}[request.namespace]]
          }] : []
    {{- end }}
---
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: {{ $name }}
  {{- include "raftlock.labels" (list .chart) | nindent 2 }}
spec:
  policyName: {{ $name }}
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
