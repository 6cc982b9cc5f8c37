{{- /* A Deployment has a budget whatever its count, because it may be scaled at any time. */}}
{{- $parts := list "balancer" }}
{{- if include "halley.hasComets" . }}{{ $parts = append $parts "comet" }}{{ end }}
{{- if gt (include "halley.storeNodes" . | int) 1 }}{{ $parts = append $parts "store" }}{{ end }}
{{- range $parts }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {{- include "halley.metadata" (list $ .) | nindent 2 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {{- include "halley.selector" (list $ .) | nindent 6 }}
{{- end }}
