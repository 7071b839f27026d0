{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list . .Values.podMonitor.labels) | nindent 2 }}
spec:
  # The name of the port selects the agents. They all get one label "job", as the alerts need.
  selector: {}
  namespaceSelector:
    matchNames: {{ default dict .Values.tenants | keys | sortAlpha | concat (include "raftlock.namespaces" . | fromJsonArray) | toJson }}
  podMetricsEndpoints:
    - port: rl-metrics
      interval: {{ .Values.podMonitor.interval }}
      relabelings:
        # A pod keeps its name when its address changes.
        - {sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name], separator: /, targetLabel: instance, action: replace}
{{- end }}
{{- if .Values.alerts.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list . .Values.alerts.labels) | nindent 2 }}
spec:
  {{- .Files.Get "files/alerts.yaml" | nindent 2 }}
{{- end }}
