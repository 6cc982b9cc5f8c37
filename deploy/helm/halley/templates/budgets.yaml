{{- range list "balancer" "comet" "store" }}
{{- if or (ne . "store") (gt (int $.Values.store.replicas) 1) }}{{/* a Deployment may be scaled at any time */}}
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
{{- end }}
