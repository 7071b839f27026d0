{{/*
A new key, as "raftlock-sidecar key new" prints it: "rlk1:", and then 32 random bytes and their
CRC-32 in base64url. Templates have neither CRC-32 nor XOR, so this computes them by arithmetic.
*/}}
{{- define "raftlock.newKey" -}}
{{- $base64 := randBytes 32 }}
{{- $bytes := b64dec $base64 }}
{{- $crc := 0xFFFFFFFF }}
{{- range $i := until 32 }}
  {{- $byte := index $bytes $i }}
  {{- range until 8 }}
    {{- $odd := mod (add $crc $byte) 2 }}
    {{- $crc = div $crc 2 }}
    {{- $byte = div $byte 2 }}
    {{- if $odd }}
      {{- /* XOR with the polynomial 0xEDB88320: flip each of its bits. */}}
      {{- range $bit := list 0x20 0x100 0x200 0x8000 0x80000 0x100000 0x200000 0x800000 0x1000000 0x4000000 0x8000000 0x20000000 0x40000000 0x80000000 }}
        {{- $crc = ternary (add $crc $bit) (sub $crc $bit) (eq (mod (div $crc $bit) 2) 0) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- /* The first 30 bytes are 40 characters of $base64. The last two and the CRC make 8 more. */}}
{{- $rest := add (mul (index $bytes 30) 0x10000000000) (mul (index $bytes 31) 0x100000000) (sub 0xFFFFFFFF $crc) }}
{{- $end := "" }}
{{- range until 8 }}
  {{- $end = printf "%c%s" (index "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_" (mod $rest 64)) $end }}
  {{- $rest = div $rest 64 }}
{{- end -}}
rlk1:{{ trunc 40 $base64 | replace "+" "-" | replace "/" "_" }}{{ $end }}
{{ end }}
