# Cluster name. Node certificates must be issued for this name.
cluster: meridian

image:
  repository: meridian
  # Defaults to the chart's appVersion. Give each build a tag of its own.
  tag: ""
  pullPolicy: IfNotPresent

# Secrets for a private registry. Example: [{name: registry}]
imagePullSecrets: []

# Replaces "meridian" in the label app.kubernetes.io/name. Set it only at the first installation.
nameOverride: ""
# Replaces RELEASE in all names. Set it only at the first installation: it also names the volumes.
fullnameOverride: ""

# Each region is a StatefulSet. Its node IDs start at `first`; they must be unique and never reused.
# For regions in other Kubernetes clusters, install the chart there instead.
regions:
  - {name: eu, first: 1, nodes: 1, nodeSelector: {}}
  - {name: us, first: 2, nodes: 1, nodeSelector: {}}
  - {name: ap, first: 3, nodes: 1, nodeSelector: {}}

# Worst round trip between any two voters, in ms.
roundTripMs: 250

# Host names at which browsers reach the nodes, with HTTPS.
hosts:
  # The name of all nodes, such as chat.example.com. Mail, links and sign-in use it.
  public: ""
  # The name of each node, such as "node-{id}.chat.example.com". Pages use it to leave a failed node.
  # Node N gets the service RELEASE-node-N.
  node: ""

# Routes `hosts` to the nodes. Needs `network.trustedProxies`.
ingress:
  enabled: false
  # If empty, Kubernetes uses the default ingress class.
  className: ""
  # Secret with the certificate for all hosts. Defaults to RELEASE-ingress. cert-manager creates it
  # if you add the annotation cert-manager.io/cluster-issuer.
  secretName: ""
  # The controller must use TLS to the nodes, and pass streams and uploads through.
  annotations:
    haproxy.org/server-ssl: "true"
    nginx.ingress.kubernetes.io/backend-protocol: HTTPS
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-buffering: "off"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"

# Extra environment variables: those of `meridian-node --help`, and OpenTelemetry's.
# Example: OTEL_EXPORTER_OTLP_ENDPOINT: https://collector:4317
#
# The cluster has no backups until you name a store (docs/operate/recovery.md#backups). Run
# `meridian backup keygen backup.key`, keep that file outside the cluster, and set:
#   settings:
#     MERIDIAN_BACKUP_TO: s3://BUCKET/PREFIX
#     MERIDIAN_BACKUP_RECIPIENT: age1...    # the public key that the command prints
#   # A secret with AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_REGION.
#   extraEnvFrom: [{secretRef: {name: meridian-s3}}]
settings: {}

# More variables, as in a container's `env`.
extraEnv: []

# Sources of secret environment variables, such as the credentials of an S3 store.
# Example: [{secretRef: {name: meridian-s3}}]
extraEnvFrom: []

# Extra volumes and their mounts, for secret files or a shared directory of attachments.
extraVolumes: []
extraVolumeMounts: []

storage:
  size: 20Gi
  # If empty, Kubernetes uses the default storage class.
  className: ""

# This memory covers the client limits (docs/operate/limits.md), plus 0.5 GiB for chats and agents.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 2Gi}

# Each node N needs a secret RELEASE-node-N with tls.crt, tls.key and ca.crt. If `issuer` is set,
# cert-manager creates the secrets. Otherwise create them yourself (docs/operate/deployment.md).
certificates:
  issuer: ""
  issuerKind: Issuer
  # Secret with tls.crt and tls.key from a public CA. Nodes present it to browsers on the client
  # port (docs/operate/security.md).
  public: ""

# Lets the platform assign the user and group. OpenShift assigns them per namespace and rejects
# other values.
platformAssignsUser: false

# Allowed sources for each port, as lists of NetworkPolicy peers. An empty `clients` or `metrics`
# list allows all sources. Nodes of this release can always reach each other.
network:
  clients: []
  metrics: []
  # Nodes in other Kubernetes clusters, such as {ipBlock: {cidr: 10.8.0.0/16}}. An empty list allows
  # none.
  peers: []
  # Networks of proxies that report each client's address, such as the ingress controller's pods.
  trustedProxies: []

# The service RELEASE, which routes clients to any ready node.
service:
  type: ClusterIP
  port: 7001
  annotations: {}
  loadBalancerSourceRanges: []

# Lets the Prometheus Operator scrape every node. `network.metrics` must allow Prometheus.
podMonitor:
  enabled: false
  # Labels by which your Prometheus selects monitors. Example: {release: kube-prometheus-stack}
  labels: {}

# The nodes' service account, for a cloud's workload identity. Nodes never call the Kubernetes API.
serviceAccount:
  create: false
  # Defaults to RELEASE with `create`, and otherwise to the namespace's default account.
  name: ""
  annotations: {}

# Labels of all objects.
commonLabels: {}
# Labels and annotations of the nodes' pods.
podLabels: {}
podAnnotations: {}

# Placement of all pods. A region's nodeSelector adds to this one.
nodeSelector: {}
tolerations: []
affinity: {}
priorityClassName: ""
# If empty, the nodes prefer separate machines.
topologySpreadConstraints: []

# Changes to the security contexts, whose defaults meet the Pod Security level "restricted".
podSecurityContext: {}
securityContext: {}

# Starts new pods with their volumes but without their nodes, so that you can recover the data with
# `kubectl exec` (docs/operate/runbooks/kubernetes.md). Running pods stay until you delete them.
offline: false

# Jobs that check each upgrade or rollback, and replace the pods (docs/operate/runbooks/upgrade.md).
upgrade:
  # If false, you replace the pods yourself.
  enabled: true
  # Secret with an operator's tls.crt, tls.key and ca.crt. Defaults to RELEASE-operator, which
  # cert-manager creates if `certificates.issuer` is set.
  secretName: ""
  # Longest time for one step, such as pulling the image or restarting a pod.
  stepTimeoutSeconds: 240
  # Tag of the jobs' image. Defaults to `image.tag`.
  imageTag: ""
  # Annotations of the jobs' pods, for example to keep a service mesh out.
  podAnnotations: {}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
