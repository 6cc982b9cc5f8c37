# The image that the Dockerfile builds, such as registry.example/halley:1.2.3. Required.
image: ""
imagePullSecrets: []

# A Secret of your own, with HALLEY_CLUSTER_KEY, HALLEY_OORT_SECRET, HALLEY_ADMIN_TOKEN, HALLEY_METRICS_TOKEN, for the
# API HALLEY_API_TOKEN, and for comet.settings.backend-url HALLEY_BACKEND_SECRET. Without it the chart generates them
# once. It is required with `helm template`, and so with Argo CD and Kustomize: docs/reference/kubernetes.md has a command
# that creates the Secret. It may also name the generated Secret.
existingSecret: ""

# Whether backends may use the HTTP API, with HALLEY_API_TOKEN from the Secret.
api: false

# Settings for both balancers and comets, by their names in docs/reference/settings.md, such as origins: [https://app.example].
settings: {}

# For all pods. balancer, comet and store take these two as well, and theirs win.
podLabels: {}
podAnnotations: {}

service:
  type: ClusterIP
  port: 80
  # The port that leads to balancer.settings.tls-listen, if that is set. null: 443, or 8443 if port is 443.
  tlsPort: null
  annotations: {}

# A PodMonitor for the Prometheus Operator. The labels are those by which your Prometheus selects it.
podMonitor:
  enabled: false
  labels: {}

balancer:
  # After `kubectl scale`, upgrades keep that count until you change this one. Set null for an autoscaler.
  replicas: 2
  settings: {}
  # How long it serves on after SIGTERM, until the Service and whatever is in front of it have let go of it.
  stopDelaySeconds: 5
  # How long it then takes to close its connections.
  stopSeconds: 10
  # container and pod take any further fields of the container and of the pod's spec, such as volumeMounts and volumes.
  container:
    resources:
      requests: {cpu: 100m, memory: 128Mi}
      limits: {memory: 1Gi}
  pod: {}

comet:
  # With 0, the chart installs neither comets nor a store. Name your own servers in balancer.settings.comets.
  replicas: 3
  settings: {}
  # How long it may take to move its clients away.
  drainSeconds: 25
  container:
    resources:
      requests: {cpu: 100m, memory: 128Mi}
      limits: {memory: 2Gi} # the queues may take half of this, and at most 1 GiB (max-total-queue-bytes)
  pod: {}

# The store for durable channels. Name those in comet.settings, such as durable-channels: [/orders/**].
store:
  # 0, 1 or 3. A change between 1 and 3 needs empty volumes.
  replicas: 0
  # Both hold for a new store. After a change of size, the upgrade prints the commands that grow the volumes.
  size: 4Gi
  storageClass: ""
  container:
    resources:
      requests: {cpu: 100m, memory: 128Mi}
      limits: {memory: 1Gi}
  pod: {}
