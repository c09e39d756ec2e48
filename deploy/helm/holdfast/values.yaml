image:
  # Where you pushed the image that deploy/image builds, without a tag.
  repository: ""
  # Default: the chart's appVersion. To pin a digest, write TAG@sha256:DIGEST.
  tag: ""
  pullSecrets: []

# docs/guides/run-on-kubernetes.md. The objects have fixed names, so a namespace holds one set of agents.
agents:
  enabled: false
  clusterId: prod
  region: eu
  # One free Service IP for each agent. They are the first members; changing the list changes no membership.
  addresses: []
  # Holds ca.pem, seal.key, and holdfast-N.pem and holdfast-N.key for each agent.
  secret: holdfast
  # More sections of holdfast.toml.
  extraConfig: ""
  storage:
    size: 10Gi
    className: ""
  # No CPU limit: a throttled agent abstains, and misses heartbeats.
  resources:
    requests: { cpu: 500m, memory: 512Mi }
    limits: { memory: 2Gi }
  # A load balancer for the DNS of each agent.
  publicDns:
    enabled: false
    annotations: {}
    # The Nth item pins the address of the Nth agent: { loadBalancerIP: IP, annotations: {} }.
    perAgent: []

# docs/guides/register-from-kubernetes.md
controller:
  enabled: false
  # Name of this Kubernetes cluster, and the default pool of its endpoints.
  cluster: ""
  # API addresses of the agents, as HOST:PORT. Default: those of `agents.addresses`.
  endpoints: []
  # NAMESPACE=SERVICE: which Kubernetes namespace may register into which Holdfast services.
  # One pair per item; `*` stands only for a whole name.
  allow: []
  # From 5s to 24h, such as 90s or 1m30s.
  lease: 30s
  nodeSelector: {}
  tolerations: []
  # Holds ca.crt, tls.crt and tls.key.
  secret: holdfast-controller
  resources:
    requests: { cpu: 10m, memory: 64Mi }
    limits: { memory: 512Mi }
