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

{{/* Fails for the mistakes in prefixes with which a voter would not start. */}}
{{- define "raftlock.checkPrefixes" -}}
{{- $owners := dict }}
{{- range $name, $tenant := . }}
  {{- $locks := $tenant.locks | default (list (print $name "/")) }}
  {{- $locks = ternary $locks (list "") (kindIs "slice" $locks) }}
  {{- $first := first $locks }}
  {{- if has $name $locks }}
    {{- fail (printf "tenants.%s.locks: the prefix %q also covers names such as \"%s2/report\": end it with a slash" $name $name $name) }}
  {{- else if hasKey $tenant "confirm-first-prefix" }}
    {{- if ne (get $tenant "confirm-first-prefix") $first }}
      {{- fail (printf "tenants.%s: confirm-first-prefix is %q, but the first prefix is %q: put that prefix first again, or stop the pods and confirm the new one" $name (get $tenant "confirm-first-prefix") $first) }}
    {{- end }}
  {{- else if regexMatch `[\pL\pN]$` $first }}
    {{- fail (printf "tenants.%s.locks: the prefix %q also covers names such as \"%s2/report\": end it with a slash, or if you mean that, add confirm-first-prefix: %q" $name $first $first $first) }}
  {{- else if and (gt (len $locks) 1) (ne $first (print $name "/")) }}
    {{- fail (printf "tenants.%s.locks: sidecars put the first prefix before lock names, so if the list was reordered, one name could have two holders: list \"%s/\" first, or if no running pod uses another first prefix, add confirm-first-prefix: %q" $name $name $first) }}
  {{- end }}
  {{- range without $locks "" }}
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
