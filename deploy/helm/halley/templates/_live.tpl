{{/* What an upgrade takes from the cluster instead of the values. Under `helm template`, lookup finds nothing. */}}

{{/*
Not empty if an earlier chart has put the Secret into the manifest, and Helm would delete it if it were left out. The
chart does not set the policy "keep" on it: a rollback would remove that again, and the next one the keys.
*/}}
{{- define "halley.secretInManifest" -}}
{{- $live := lookup "v1" "Secret" .Release.Namespace (include "halley.name" .) }}
{{- $annotations := dig "metadata" "annotations" dict $live }}
{{- $generated := eq (dig "metadata" "labels" "app.kubernetes.io/name" "" $live) "halley" }}
{{- $owned := eq (get $annotations "meta.helm.sh/release-name") .Release.Name }}
{{- if and $generated $owned (ne (get $annotations "helm.sh/resource-policy") "keep") }}true{{ end }}
{{- end }}

{{/*
A Deployment's replicas as JSON, for (list $ PART). "count" is for spec.replicas, and missing if that is left out.
"record" is for the annotation halley/replicas, which tells the next upgrade what this one did:

  a number   That was the value. Until it changes, the cluster's count stays, whoever has set it.
  unset      The value was null, and the field was left out.
  kept       The value was null, but leaving the field out would have reset the count to 1. That is so unless Helm
             applies on the server, and a scaler has taken the field over.
*/}}
{{- define "halley.replicas" -}}
{{- $root := first . }}
{{- $value := (get $root.Values (last .)).replicas }}
{{- $live := lookup "apps/v1" "Deployment" $root.Release.Namespace (print (include "halley.name" $root) "-" (last .)) }}
{{- $record := dig "metadata" "annotations" "halley/replicas" "" $live }}
{{- $scaled := false }}
{{- $serverSide := false }}
{{- range dig "metadata" "managedFields" list $live }}
{{- if eq (get . "subresource") "scale" }}{{ $scaled = true }}{{ end }}
{{- if and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:selector") }}{{ $serverSide = true }}{{ end }}
{{- end }}
{{- if $value }}
{{- $stays := or (eq $record (toJson $value)) (and (not $record) $scaled) }}
{{- dict "record" (toJson $value) "count" (ternary ($live.spec).replicas $value $stays) | toJson }}
{{- else if or (not $live) (eq $record "unset") (and $serverSide $scaled) }}
{{- dict "record" "unset" | toJson }}
{{- else }}
{{- dict "record" "kept" "count" $live.spec.replicas | toJson }}
{{- end }}
{{- end }}

{{/* The size in the store's template for volumes. Kubernetes refuses every change to that template. */}}
{{- define "halley.storeSize" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print (include "halley.name" .) "-store") }}
{{- $claim := (first .spec.volumeClaimTemplates).spec }}
{{- if ne (get $claim "storageClassName") ($.Values.store.storageClass | default "") }}
{{- fail (printf "store.storageClass cannot change: the store was made with %q" (get $claim "storageClassName")) }}
{{- end }}
{{- $claim.resources.requests.storage }}
{{- else }}
{{- .Values.store.size }}
{{- end }}
{{- end }}
