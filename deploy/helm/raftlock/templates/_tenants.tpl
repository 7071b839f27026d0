{{- define "raftlock.tenantsSecret" -}}
{{ (.Values.tenantsCertificate).existingSecret | default "raftlock-tenants" }}
{{- end }}

{{/* The pin of the first certificate in a PEM text: the SHA-256 of its DER bytes. */}}
{{- define "raftlock.pin" -}}
sha256:{{ regexFind "CERTIFICATE-----[^-]+" . | trimPrefix "CERTIFICATE-----" | nospace | b64dec | sha256sum }}
{{- end }}

{{/* Fails if a namespace would have two kinds of sidecar, or its locks two names. */}}
{{- define "raftlock.checkRoles" -}}
{{- $before := list }}
{{- with include "raftlock.injection" . }}
  {{- $policy := lookup . "MutatingAdmissionPolicy" "" (print "raftlock-sidecar." $.Release.Namespace) }}
  {{- range dig "spec" "matchConstraints" "namespaceSelector" "matchExpressions" list $policy }}{{ $before = .values }}{{ end }}
{{- end }}
{{- $forwarders := include "raftlock.namespaces" . | fromJsonArray }}
{{- range $name, $tenant := .Values.tenants }}
  {{- if has $name $forwarders }}
    {{- fail (printf "tenants.%s: that namespace has the cluster's key, and a tenant's must not: it may be neither the release's nor in sidecar.namespaces" $name) }}
  {{- else if and (has $name $before) (not (hasKey $tenant "prefix")) }}
    {{- fail (printf "tenants.%s: its running pods add no prefix to a lock's name, so new pods would take other locks: set prefix, as \"Move a namespace to a tenant\" in docs/kubernetes-tenants.md says" $name) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Fails if a prefix lies within another tenant's. A voter would not start with such a file. */}}
{{- define "raftlock.checkPrefixes" -}}
{{- $owners := dict }}
{{- range $name, $tenant := . }}
  {{- $locks := $tenant.locks | default (list (print $name "/")) }}
  {{- range ternary $locks list (kindIs "slice" $locks) }}
    {{- $_ := set $owners . (append (get $owners . | default list) $name) }}
  {{- end }}
{{- end }}
{{- range $prefix, $names := $owners }}
  {{- range $length := until (len $prefix) }}
    {{- $outer := trunc $length $prefix }}
    {{- $both := concat $names (get $owners $outer | default list) | uniq }}
    {{- if and (hasKey $owners $outer) (gt (len $both) 1) }}
      {{- fail (printf "the tenants %s have the prefixes %q and %q: those of two tenants must be equal or must not overlap" (join ", " $both) $outer $prefix) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
