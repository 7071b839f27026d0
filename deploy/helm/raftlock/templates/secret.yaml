{{- /*
A hook is no part of the release. So no upgrade or rollback puts an old key back, and an uninstall
leaves the key with the voters' volumes.
*/}}
{{- if not (or .Values.existingSecret (lookup "v1" "Secret" .Release.Namespace "raftlock")) }}
apiVersion: v1
kind: Secret
metadata:
  name: raftlock
  labels: {app.kubernetes.io/name: raftlock}
  annotations:
    helm.sh/hook: pre-install
    # The default would delete a Secret that exists.
    helm.sh/hook-delete-policy: hook-failed
data:
  raftlock.key: {{ include "raftlock.newKey" . | b64enc }}
{{- end }}
