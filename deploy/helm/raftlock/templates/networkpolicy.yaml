{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list .) | nindent 2 }}
spec:
  # Only agents reach the ports of agents, if the cluster's network enforces policies. The key
  # protects them in any case. Pods labeled raftlock.dev/sidecar are not selected, because that
  # would close their application's ports.
  podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {matchLabels: {raftlock.dev/agent: "true"}}
        - podSelector: {matchLabels: {raftlock.dev/sidecar: "true"}}
          {{- if .Values.sidecar.namespaces }}
          namespaceSelector:
            matchExpressions:
              - {key: kubernetes.io/metadata.name, operator: In, values: {{ include "raftlock.namespaces" . }}}
          {{- end }}
      ports:
        - {port: 7946, protocol: UDP}
        - {port: 7946, protocol: TCP}
        - {port: 7950, protocol: TCP}
    {{- with .Values.tenants }}
    - from:
        - namespaceSelector:
            matchExpressions:
              - {key: kubernetes.io/metadata.name, operator: In, values: {{ keys . | sortAlpha | toJson }}}
      ports:
        - {port: 7953, protocol: TCP}
    {{- end }}
    # Metrics and probes, from anywhere.
    - ports:
        - {port: 7952, protocol: TCP}
{{- end }}
