{{- define "halley.store" -}}
{{- $name := print (include "halley.name" .) "-store" -}}
command: [/comet, store]
args:
  - --store-dir=/data/store
  {{- if gt (int .Values.store.replicas) 1 }}
  {{- range until (int .Values.store.replicas) }}
  - --store-nodes={{ $name }}-{{ . }}={{ $name }}-{{ . }}:6222
  {{- end }}
  {{- end }}
ports:
  - {name: nats, containerPort: 4222}
  - {name: routes, containerPort: 6222}
  - {name: admin, containerPort: 9090}
{{ include "halley.admin" . }}
  - {name: HALLEY_LISTEN, value: ":4222"}
  {{- include "halley.keys" (list . "HALLEY_OORT_SECRET") | nindent 2 }}
volumeMounts:
  - {name: data, mountPath: /data}
{{- end }}
{{- if include "halley.storeNodes" . | int }}
apiVersion: apps/v1
kind: StatefulSet
metadata: {{- include "halley.metadata" (list . "store") | nindent 2 }}
spec:
  replicas: {{ .Values.store.replicas }}
  serviceName: {{ include "halley.name" . }}-store
  podManagementPolicy: Parallel # none of three is ready alone
  selector:
    matchLabels: {{- include "halley.selector" (list . "store") | nindent 6 }}
  template: {{- include "halley.pod" (list . "store" 30) | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ include "halley.storeSize" . | quote }}}}
        {{- with .Values.store.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata: {{- include "halley.metadata" (list . "store") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "halley.selector" (list . "store") | nindent 4 }}
  ports:
    - {name: nats, port: 4222}
{{- range until (int .Values.store.replicas) }}
{{- $node := print (include "halley.name" $) "-store-" . }}
---
# Each node has an address that outlives its pods. The name of a pod would lead to the old address for as long as DNS caches it.
apiVersion: v1
kind: Service
metadata:
  name: {{ $node }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "halley.selector" (list $ "store") | nindent 4 }}
spec:
  publishNotReadyAddresses: true # the nodes have to meet before they are ready
  selector:
    statefulset.kubernetes.io/pod-name: {{ $node }}
  ports:
    - {name: nats, port: 4222}
    - {name: routes, port: 6222}
{{- end }}
{{- end }}
