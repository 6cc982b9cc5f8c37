# Its name resolves to all balancers and comets, also those that are not ready: they have to meet first.
apiVersion: v1
kind: Service
metadata: {{- include "halley.metadata" (list . "gossip") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "halley.labels" . | nindent 4 }}
    halley/gossip: "true"
  ports:
    - {name: gossip, port: 7946}
