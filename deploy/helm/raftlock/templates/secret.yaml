{{- /*
A hook is no part of the release. So no upgrade or rollback puts an old key back, and an uninstall
leaves the key with the voters' volumes. An upgrade makes a key only if it also makes the voters,
as when it enables a subchart: running voters would lose each other over a new one.
*/}}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace "raftlock")) }}
apiVersion: v1
kind: Secret
metadata:
  name: raftlock
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
  annotations:
    {{- $enabling := and .Release.IsUpgrade (not (lookup "apps/v1" "StatefulSet" .Release.Namespace "raftlock")) }}
    helm.sh/hook: {{ ternary "pre-upgrade" "pre-install" $enabling }}
    # The default would delete a Secret that exists.
    helm.sh/hook-delete-policy: hook-failed
data:
  raftlock.key: {{ include "raftlock.newKey" . | b64enc }}
{{- end }}
