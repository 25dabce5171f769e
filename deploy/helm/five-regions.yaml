# Five regions; helm install meridian deploy/helm/meridian --values deploy/helm/five-regions.yaml
regions:
  - {name: eu-west, first: 1, nodes: 1, nodeSelector: {topology.kubernetes.io/region: eu-west-1}}
  - {name: us-east, first: 2, nodes: 1, nodeSelector: {topology.kubernetes.io/region: us-east-1}}
  - {name: us-west, first: 3, nodes: 1, nodeSelector: {topology.kubernetes.io/region: us-west-2}}
  - {name: ap-south, first: 4, nodes: 1, nodeSelector: {topology.kubernetes.io/region: ap-south-1}}
  - {name: ap-northeast, first: 5, nodes: 1, nodeSelector: {topology.kubernetes.io/region: ap-northeast-1}}
roundTripMs: 300
storage: {className: fast}
hosts: {public: chat.example.com, node: "node-{id}.chat.example.com"}
ingress:
  enabled: true
  className: nginx
  annotations: {cert-manager.io/cluster-issuer: letsencrypt}
settings:
  MERIDIAN_LOG_JSON: "true"
  OTEL_EXPORTER_OTLP_ENDPOINT: https://collector.observe:4317
  MERIDIAN_ATTACHMENTS: s3://example-chat/attachments
  MERIDIAN_EMAIL_FROM: help@example.com
  MERIDIAN_SMTP: smtp://mail.example.com
  MERIDIAN_SMTP_USER: meridian
  # Each key of the Kubernetes secret is one file, such as smtp-password. An API key such as
  # llm-key also needs llm-key.urls, with the URLs that may receive it.
  MERIDIAN_SECRETS: /secrets
extraEnvFrom: [{secretRef: {name: meridian-s3}}]
extraVolumes: [{name: secrets, secret: {secretName: meridian-secrets}}]
extraVolumeMounts: [{name: secrets, mountPath: /secrets, readOnly: true}]
network:
  clients: [{namespaceSelector: {matchLabels: {meridian/clients: "yes"}}}]
  metrics: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: monitoring}}}]
  peers: [{ipBlock: {cidr: 10.8.0.0/16}}]
  trustedProxies: [10.42.0.0/16]
