{{- with $apiVersion := include "raftlock.injection" . }}
{{- $pod := include "raftlock.sidecar" (list $ (include "raftlock.domain" $)) | fromYaml -}}
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicy
metadata:
  name: raftlock-sidecar.{{ $.Release.Namespace }}
  {{- include "raftlock.labels" (list $) | nindent 2 }}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}
    objectSelector: {matchLabels: {raftlock.dev/sidecar: "true"}}
    namespaceSelector:
      matchExpressions:
        - {key: kubernetes.io/metadata.name, operator: In, values: {{ include "raftlock.namespaces" $ }}}
  matchConditions:
    - name: has-no-sidecar-yet
      expression: "!object.spec.?initContainers.orValue([]).exists(c, c.name == 'raftlock')"
  mutations:
    # Every container of the pod is in the group fsGroup, and the socket and the key belong to it.
    - patchType: ApplyConfiguration
      applyConfiguration:
        expression: |
          Object{spec: Object.spec{
            {{- if not $.Values.omitIDs }}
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
---
apiVersion: {{ $apiVersion }}
kind: MutatingAdmissionPolicyBinding
metadata:
  name: raftlock-sidecar.{{ $.Release.Namespace }}
  {{- include "raftlock.labels" (list $) | nindent 2 }}
spec:
  policyName: raftlock-sidecar.{{ $.Release.Namespace }}
{{- end }}
