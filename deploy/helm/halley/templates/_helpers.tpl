{{/* Templates with a part take (list $ PART), where PART is balancer, comet or store. */}}

{{/* What the names of all objects begin with. The alert for a lost target looks for "halley" in it. */}}
{{- define "halley.name" -}}
{{- $name := contains "halley" .Release.Name | ternary .Release.Name (print .Release.Name "-halley") }}
{{- if gt (len $name) 44 }}{{ fail (print "the name " $name " leaves no room for those of pods: use a shorter release name") }}{{ end }}
{{- $name }}
{{- end }}

{{- define "halley.secret" -}}
{{ .Values.existingSecret | default (include "halley.name" .) }}
{{- end }}

{{/* Not empty unless the balancer is installed alone. A count of null is for an autoscaler, and means that there are comets. */}}
{{- define "halley.hasComets" -}}
{{- if ne (toJson .Values.comet.replicas) "0" }}true{{ end }}
{{- end }}

{{/* How many nodes the store has. Without comets it has none. */}}
{{- define "halley.storeNodes" -}}
{{- if include "halley.hasComets" . }}{{ int .Values.store.replicas }}{{ else }}0{{ end }}
{{- end }}

{{- define "halley.labels" -}}
app.kubernetes.io/name: halley
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "halley.selector" -}}
{{ include "halley.labels" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "halley.metadata" -}}
name: {{ include "halley.name" (first .) }}-{{ last . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "halley.selector" . | nindent 2 }}
{{- end }}

{{/* Variables from the Secret: (list $ NAME...). */}}
{{- define "halley.keys" -}}
{{- range rest . }}
- name: {{ . }}
  valueFrom: {secretKeyRef: {name: {{ include "halley.secret" (first $) | quote }}, key: {{ . }}}}
{{- end }}
{{- end }}

{{/* The user's settings of a part. They become flags, because a misspelt flag stops the program. */}}
{{- define "halley.flags" -}}
{{- $values := (first .).Values }}
{{- $own := list "listen" "admin" "gossip" "join" "name" "drain-timeout" "stop-delay" "stop-time" "store-dir" }}
{{- if $values.store.replicas }}{{ $own = append $own "store" }}{{ end }}
{{- range $name, $value := mergeOverwrite (deepCopy $values.settings) (get $values (last .)).settings }}
{{- if has $name $own }}{{ fail (print "settings: the chart sets " $name " itself; see values.yaml") }}{{ end }}
{{- if kindIs "slice" $value }}{{ $value = join "," $value }}{{ end }}
{{- if not (kindIs "string" $value) }}{{ $value = toJson $value }}{{ end }}{{/* or a million would be 1e+06 */}}
- {{ print "--" $name "=" $value | quote }}
{{- end }}
{{- end }}

{{/* The ports of balancers and comets. */}}
{{- define "halley.ports" -}}
ports:
  - {name: http, containerPort: 8080}
  - {name: admin, containerPort: 9090}
  - {name: gossip, containerPort: 7946}
{{- end }}

{{/* The probes and variables for the admin listener. More variables may follow. */}}
{{- define "halley.admin" -}}
readinessProbe:
  httpGet: {path: /readyz, port: admin}
  periodSeconds: 2
  timeoutSeconds: 2
livenessProbe:
  httpGet: {path: /healthz, port: admin}
  periodSeconds: 10
  timeoutSeconds: 5
env:
  - {name: HALLEY_ADMIN, value: "0.0.0.0:9090"}
  {{- include "halley.keys" (list . "HALLEY_ADMIN_TOKEN" "HALLEY_METRICS_TOKEN") | nindent 2 }}
{{- end }}

{{/* The same, and the variables that balancers and comets share. */}}
{{- define "halley.node" -}}
{{ include "halley.admin" . }}
  - {name: HALLEY_LISTEN, value: "0.0.0.0:8080"}
  - {name: HALLEY_GOSSIP, value: ":7946"}
  - {name: HALLEY_JOIN, value: "{{ include "halley.name" . }}-gossip:7946"}
  {{- include "halley.keys" (list . "HALLEY_CLUSTER_KEY") | nindent 2 }}
{{- end }}

{{/*
The template of a part's pods: (list $ PART GRACE), around the container from "halley.PART". The user's fields win, but
variables, ports and mounts are added to the chart's.
*/}}
{{- define "halley.pod" -}}
{{- $root := first . }}
{{- $part := index . 1 }}
{{- $values := get $root.Values $part }}
{{- $container := include (print "halley." $part) $root | fromYaml }}
{{- with $container.Error }}{{ fail . }}{{ end }}
{{- /* With externalTrafficPolicy Local, a terminating pod gets connections only until its readiness probe has failed. */}}
{{- with $values.stopDelaySeconds }}
{{- $_ := set $container.readinessProbe "failureThreshold" (add (div . $container.readinessProbe.periodSeconds) 3) }}
{{- end }}
{{- $given := deepCopy $values.container }}
{{- range list "env" "ports" "volumeMounts" }}
{{- if get $given . }}{{ $_ := set $given . (concat (get $container . | default list) (get $given .)) }}{{ end }}
{{- end }}
{{- $container = mergeOverwrite $container (include "halley.container" . | fromYaml) $given }}
{{- $spec := mergeOverwrite (include "halley.spec" . | fromYaml) (deepCopy $values.pod) }}
{{- $_ := set $spec "containers" (prepend ($spec.containers | default list) $container) }}
{{- $labels := include "halley.selector" (list $root $part) | fromYaml }}
{{- range $name, $value := mergeOverwrite dict ($root.Values.podLabels | default dict) ($values.podLabels | default dict) }}
{{- if or (hasKey $labels $name) (eq $name "halley/gossip") }}{{ fail (print "podLabels: the chart selects pods by " $name) }}{{ end }}
{{- $_ := set $labels $name $value }}
{{- end }}
{{- if ne $part "store" }}{{ $_ := set $labels "halley/gossip" "true" }}{{ end -}}
metadata:
  labels: {{- toYaml $labels | nindent 4 }}
  {{- with mergeOverwrite dict ($root.Values.podAnnotations | default dict) ($values.podAnnotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec: {{- toYaml $spec | nindent 2 }}
{{- end }}

{{- define "halley.container" -}}
name: {{ index . 1 }}
image: {{ required "set image to the image that the Dockerfile builds" (first .).Values.image | quote }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "halley.spec" -}}
terminationGracePeriodSeconds: {{ last . }}
imagePullSecrets: {{ toJson (first .).Values.imagePullSecrets }}
automountServiceAccountToken: false
# Or Services would become variables such as HALLEY_STORE_PORT, which look like settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "halley.selector" (initial .) | nindent 8 }}
{{- end }}

{{/* A Deployment: (list $ PART GRACE). A new pod has its links before an old one goes. */}}
{{- define "halley.deployment" -}}
{{- $replicas := include "halley.replicas" (initial .) | fromJson -}}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "halley.metadata" (initial .) | nindent 2 }}
  annotations: {halley/replicas: {{ quote $replicas.record }}}
spec:
  {{- if hasKey $replicas "count" }}
  replicas: {{ $replicas.count }}
  {{- end }}
  minReadySeconds: 5
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels: {{- include "halley.selector" (initial .) | nindent 6 }}
  template: {{- include "halley.pod" . | nindent 4 }}
{{- end }}
