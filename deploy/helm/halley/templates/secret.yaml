{{- if not .Values.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "halley.name" .)).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "halley.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "halley.labels" . | nindent 4 }}
data:
  {{- /* An upgrade keeps what the cluster has, also if it was changed there. */}}
  {{- range list "HALLEY_CLUSTER_KEY" "HALLEY_OORT_SECRET" "HALLEY_ADMIN_TOKEN" "HALLEY_METRICS_TOKEN" "HALLEY_API_TOKEN" }}
  {{ . }}: {{ get $old . | default (randBytes 32 | b64enc) | quote }}
  {{- end }}
  HALLEY_BACKEND_SECRET: {{ get $old "HALLEY_BACKEND_SECRET" | default (print "whsec_" (randBytes 32) | b64enc) | quote }}
{{- end }}
