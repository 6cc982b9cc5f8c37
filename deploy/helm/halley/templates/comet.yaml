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

{{- /* Fails if the balancer would share the clients between listed servers and comets that are not linked with them. */}}
{{- define "halley.refuseUnlinkedServers" -}}
{{- $balancer := include "halley.visibleSettings" (list . "balancer") | fromJson }}
{{- $comet := include "halley.visibleSettings" (list . "comet") | fromJson }}
{{- $sharesClients := get $balancer "comets-file" }}
{{- range get $balancer "comets" | join "," | splitList "," }}
{{- $getsNoClients := regexMatch `^\s*$|\s(backup|weight=0)(\s|$)` . }}
{{- if not $getsNoClients }}{{ $sharesClients = true }}{{ end }}
{{- end }}
{{- if and $sharesClients (not (or $comet.oort $comet.hidden)) }}
{{- fail "clients would miss messages, because the balancer would send them both to your servers and to the chart's comets, which are not linked; set comet.replicas to 0, or link them with comet.settings.oort (docs/reference/from-cometd.md), or list your servers in balancer.settings.comets with the option backup or weight=0" }}
{{- end }}
{{- end }}

{{- if include "halley.hasComets" . }}
{{- include "halley.refuseUnlinkedServers" . }}
{{- $durable := get .Values.comet.settings "durable-channels" }}
{{- if and $durable (not .Values.store.replicas) (not .Values.comet.settings.store) }}
{{- fail "durable-channels needs a store: set store.replicas to 1 or 3" }}
{{- else if and .Values.store.replicas (not $durable) }}
{{- fail "the store has nothing to keep: set comet.settings.durable-channels" }}
{{- end }}
{{- include "halley.deployment" (list . "comet" (add .Values.comet.drainSeconds 5)) }}
{{- end }}
