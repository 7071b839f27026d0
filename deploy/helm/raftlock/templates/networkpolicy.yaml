{{- if .Values.networkPolicy.enabled -}}
{{- if and .Values.tenants (or .Release.IsUpgrade .Values.podMonitor.enabled) (not (kindIs "slice" .Values.metricsNamespaces)) }}
  {{- fail "metricsNamespaces is not set: with tenants, only the release's namespace and those in this list may read the metrics. Add \"metricsNamespaces: [NAMESPACE]\" with the namespace of your Prometheus to your values file, or \"metricsNamespaces: []\" for none" }}
{{- end -}}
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
    # Metrics. No policy blocks the probes, which come from the pod's own node.
    - ports:
        - {port: 7952, protocol: TCP}
      {{- if .Values.tenants }}
      # They show every tenant's name, quotas and use.
      from:
        - namespaceSelector:
            matchExpressions:
              - {key: kubernetes.io/metadata.name, operator: In, values: {{ prepend (default list .Values.metricsNamespaces) .Release.Namespace | uniq | toJson }}}
      {{- end }}
{{- end }}
