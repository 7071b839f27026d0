{{- /* These objects share one file because a new certificate is random, and all need the same. */}}
{{- if .Values.tenants }}
{{- include "raftlock.checkRoles" . }}
{{- include "raftlock.checkPrefixes" .Values.tenants }}
{{- $given := default dict .Values.tenantsCertificate }}
{{- if and .Values.existingSecret (not $given.existingSecret) }}
  {{- fail "with existingSecret, tenants need tenantsCertificate.existingSecret too: Argo CD and \"helm template\" would make a new certificate each time" }}
{{- end }}
{{- $secret := include "raftlock.tenantsSecret" . }}
{{- $certificate := lookup "v1" "Secret" .Release.Namespace $secret | dig "data" "tls.crt" "" | b64dec }}
{{- if not (or $certificate $given.existingSecret) }}
{{- $new := genSelfSignedCertWithKey "raftlock" nil nil 36500 (genPrivateKey "ecdsa") }}
{{- $certificate = $new.Cert }}
# A hook, like the key: running sidecars accept no other certificate, so no upgrade may replace it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: hook-failed
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $new.Cert }}
  tls.key: {{ b64enc $new.Key }}
{{- end }}
{{- $pins := default list $given.pins }}
{{- with $certificate }}{{ $pins = prepend $pins (include "raftlock.pin" .) }}{{ end }}
{{- $pins = uniq $pins | join "," | required (printf "Helm sees no tls.crt in the Secret %s: create it, or set tenantsCertificate.pins" $secret) }}
{{- $file := dict }}
{{- $prefixes := dict }}
{{- $resources := dict }}
{{- range $name, $tenant := .Values.tenants }}
  {{- $_ := set $file $name (set (omit $tenant "prefix" "resources") "kubernetes-namespace" $name) }}
  {{- if hasKey $tenant "prefix" }}{{ $_ := set $prefixes $name $tenant.prefix }}{{ end }}
  {{- if hasKey $tenant "resources" }}{{ $_ := set $resources $name $tenant.resources }}{{ end }}
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: raftlock-tenants
  {{- include "raftlock.labels" (list . (dict "app.kubernetes.io/name" "raftlock")) | nindent 2 }}
data:
  pin: {{ quote $pins }} # for users of the Kustomize component
  tenants.yaml: |
    {{- toYaml (dict "tenants" $file) | nindent 4 }}
{{- if include "raftlock.injection" . }}
---
{{ include "raftlock.policy" (dict "chart" . "role" "tenant" "name" "raftlock-tenant" "pins" $pins "namespaces" (keys $file | sortAlpha) "prefixes" $prefixes "resources" $resources) }}
{{- end }}
{{- end }}
