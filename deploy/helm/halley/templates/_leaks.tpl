{{/* The programs refuse these set-ups, because they would leak. The chart says so before any pod crashes. */}}

{{/*
A part's settings as JSON, for (list $ PART): its variables under their settings' names, overridden by its flags. The key
"hidden" is set if more settings may come from where the chart cannot look, so that a missing one proves nothing.
*/}}
{{- define "halley.visibleSettings" -}}
{{- $values := get (first .).Values (last .) }}
{{- $all := dict }}
{{- range $values.container.env }}
{{- if hasPrefix "HALLEY_" .name }}
{{- $_ := set $all (trimPrefix "HALLEY_" .name | lower | replace "_" "-") (.valueFrom | default .value) }}
{{- end }}
{{- end }}
{{- range $name, $value := mergeOverwrite (deepCopy (first .).Values.settings) ($values.settings | default dict) }}
{{- $_ := set $all (kebabcase $name) $value }}
{{- end }}
{{- $_ := set $all "hidden" (or $all.config $values.container.envFrom $values.container.args $values.container.command) }}
{{- toJson $all }}
{{- end }}

{{/* Checks the Oort secret of (list $ PART), if the values have it or the cluster shows it. */}}
{{- define "halley.refuseOortSecret" -}}
{{- $root := first . }}
{{- $given := include "halley.visibleSettings" . | fromJson }}
{{- $secret := dig "data" "HALLEY_OORT_SECRET" nil (lookup "v1" "Secret" $root.Release.Namespace (include "halley.secret" $root)) }}
{{- if $secret }}{{ $secret = b64dec $secret }}{{ end }}
{{- if hasKey $given "oort-secret" }}{{ $secret = get $given "oort-secret" | default "" }}{{ end }}
{{- if kindIs "string" $secret }}
{{- $advice := "give all comets and store nodes the same secret, made with: openssl rand -hex 32" }}
{{- if not (or (trim $secret) (get $given "oort-secret-file") (get $given "oort-secret-auto-file") $given.hidden) }}
- HALLEY_OORT_SECRET is empty, so any client could link as a comet and read every channel; {{ $advice }}
{{- end }}
{{- if regexMatch `(^|,)\s*loopback\s*(,|$)` $secret }}
- HALLEY_OORT_SECRET accepts the public word "loopback", with which a stranger could read every channel; remove it, and {{ $advice }}
{{- end }}
{{- if and (contains "," $secret) (regexMatch `(^|,)\s*[^,\s][^,]{0,4}\s*(,|$)` $secret) }}
- HALLEY_OORT_SECRET is split at its commas into several secrets, and a stranger could guess the one of fewer than 6 characters and read every channel; {{ $advice }}
{{- end }}
{{- end }}
{{- end }}

{{- define "halley.refuseComet" -}}
{{- include "halley.refuseOortSecret" (list . "comet") }}
{{- $s := include "halley.visibleSettings" (list . "comet") | fromJson }}
{{- if not $s.hidden }}
{{- $hasLogins := or (get $s "jwt-key-file") (get $s "jwt-jwks-file") (get $s "jwt-secret-file") (get $s "backend-cookie") }}
{{- if and (or $hasLogins $s.oort) (not (get $s "rules-file")) }}
- comet.settings.rules-file is required: without rules, {{ if $hasLogins -}}
each user could read and publish on all other users' channels
{{- else -}}
clients could read and publish on every channel of the linked Oort servers, whatever those allow
{{- end }}; mount rules from a ConfigMap (docs/reference/kubernetes.md), or keep all channels open with the file from: echo 'rules: [{channel: /**, allow: [subscribe, publish], who: anyone}]' > rules.yaml
{{- end }}
{{- if and (regexMatch "(?i)^https?://" (toString (get $s "jwt-jwks-file"))) (not (get $s "jwt-audience")) }}
- comet.settings.jwt-audience is required: without it, the tokens that your provider signs for other applications would log in here; set it to the aud of your tokens, or to none if they have none
{{- end }}
{{- end }}
{{- end }}

{{- define "halley.refuseBalancer" -}}
{{- $s := include "halley.visibleSettings" (list . "balancer") | fromJson }}
{{- $requiresCertificate := and (get $s "tls-client-ca") (eq (get $s "tls-client-cert" | default "require" | toString) "require") }}
{{- $servesPlainPort := and (get $s "tls-listen") (eq (get $s "redirect-https" | default 0 | toString) "0") }}
{{- if and $requiresCertificate $servesPlainPort (not $s.hidden) }}
- balancer.settings.tls-client-ca does not protect the plain port, where anybody would get in without a certificate; set redirect-https: 443, or remove tls-listen so that the only port uses TLS
{{- end }}
{{- end }}

{{/* Fails with all refusals at once. */}}
{{- define "halley.refuseLeaks" -}}
{{- $all := include "halley.refuseBalancer" . }}
{{- if include "halley.hasComets" . }}{{ $all = print $all (include "halley.refuseComet" .) }}{{ end }}
{{- if int (include "halley.storeNodes" .) }}{{ $all = print $all (include "halley.refuseOortSecret" (list . "store")) }}{{ end }}
{{- with $all }}{{ fail (print "the pods would refuse to start:" (splitList "\n" . | uniq | join "\n")) }}{{ end }}
{{- end }}
