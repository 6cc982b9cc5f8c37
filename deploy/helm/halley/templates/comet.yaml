{{- define "halley.comet" -}}
{{- $name := include "halley.name" . -}}
command: [/comet]
args:
  - --drain-timeout={{ .Values.comet.drainSeconds }}s
  {{- range until (int .Values.store.replicas) }}
  - --store=nats://{{ $name }}-store-{{ . }}:4222
  {{- end }}
  {{- include "halley.flags" (list . "comet") | nindent 2 }}
{{ include "halley.ports" . }}
{{ include "halley.node" . }}
  {{- include "halley.keys" (list . "HALLEY_OORT_SECRET") | nindent 2 }}
  {{- if .Values.api }}
  {{- include "halley.keys" (list . "HALLEY_API_TOKEN") | nindent 2 }}
  {{- end }}
  {{- if get .Values.comet.settings "backend-url" }}
  {{- include "halley.keys" (list . "HALLEY_BACKEND_SECRET") | nindent 2 }}
  {{- end }}
{{- end }}
{{- if include "halley.hasComets" . }}
{{- $durable := get .Values.comet.settings "durable-channels" }}
{{- if and $durable (not .Values.store.replicas) (not .Values.comet.settings.store) }}
{{- fail "durable-channels needs a store: set store.replicas to 1 or 3" }}
{{- else if and .Values.store.replicas (not $durable) }}
{{- fail "the store has nothing to keep: set comet.settings.durable-channels" }}
{{- end }}
{{- include "halley.deployment" (list . "comet" (add .Values.comet.drainSeconds 5)) }}
{{- end }}
