{{- /*
Helm resets what a release's manifest has at each rollback, and deletes what it no longer has. So a hook makes the
Secret if there is none, and Helm never touches it again. Only one that is in the manifest already has to stay there.
*/}}
{{- $live := lookup "v1" "Secret" .Release.Namespace (include "halley.name" .) }}
{{- if or (include "halley.secretInManifest" .) (not (or $live .Values.existingSecret)) }}
{{- /* A lookup of all Secrets returns a list, even an empty one, only if Helm can see the cluster. */}}
{{- if not (or $live (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- fail "existingSecret is required where Helm cannot see the cluster, as with Argo CD, Kustomize or helm template, because each run would replace the keys and split the cluster; name the Secret that you already have, or create one (docs/reference/kubernetes.md#keys)" }}
{{- end }}
{{- $old := $live.data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "halley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "halley.labels" . | nindent 4 }}
  {{- if not $live }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep
  {{- end }}
data:
  {{- range list "HALLEY_CLUSTER_KEY" "HALLEY_OORT_SECRET" "HALLEY_ADMIN_TOKEN" "HALLEY_METRICS_TOKEN" "HALLEY_API_TOKEN" }}
  {{ . }}: {{ get $old . | default (randBytes 32 | b64enc) | quote }}
  {{- end }}
  HALLEY_BACKEND_SECRET: {{ get $old "HALLEY_BACKEND_SECRET" | default (print "whsec_" (randBytes 32) | b64enc) | quote }}
{{- else if not .Values.existingSecret }}
{{- $needed := list "HALLEY_CLUSTER_KEY" "HALLEY_OORT_SECRET" "HALLEY_ADMIN_TOKEN" "HALLEY_METRICS_TOKEN" }}
{{- if .Values.api }}{{ $needed = append $needed "HALLEY_API_TOKEN" }}{{ end }}
{{- if get .Values.comet.settings "backend-url" }}{{ $needed = append $needed "HALLEY_BACKEND_SECRET" }}{{ end }}
{{- range $needed }}
{{- if not (dig "data" . "" $live) }}{{ fail (print "the Secret " $live.metadata.name " has no " . ": add it with kubectl patch") }}{{ end }}
{{- end }}
{{- end }}
