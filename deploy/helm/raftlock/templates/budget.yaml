apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list .) | nindent 2 }}
spec:
  # One voter at a time. maxUnavailable would count from the StatefulSet's replicas, and so
  # allow an eviction after "kubectl scale" has taken voters away.
  minAvailable: {{ max 1 (sub .Values.voters 1) }}
  selector:
    matchLabels: {app.kubernetes.io/name: raftlock}
    matchExpressions:
      - {key: statefulset.kubernetes.io/pod-name, operator: In, values: [{{ include "raftlock.voters" . }}]}
{{- if not .Values.omitExtraBudget }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: raftlock-extra
  {{- include "raftlock.labels" (list .) | nindent 2 }}
spec:
  # Pods that "kubectl scale" has added may vote, but must not raise the budget above.
  maxUnavailable: 0
  selector:
    matchLabels: {app.kubernetes.io/name: raftlock}
    matchExpressions:
      - {key: statefulset.kubernetes.io/pod-name, operator: Exists}
      - {key: statefulset.kubernetes.io/pod-name, operator: NotIn, values: [{{ include "raftlock.voters" . }}]}
{{- end }}
