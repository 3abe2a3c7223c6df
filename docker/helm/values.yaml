# The handbook explains the chart: Sources/Handbook/Run/Kubernetes.md. Values marked "fixed" cannot change later.

# Image built from docker/Dockerfile, with its tag. No public one exists.
image: ""
imagePullSecrets: []

# Number of nodes; fixed.
replicas: 3
# DNS domain of Kubernetes; fixed.
clusterDomain: cluster.local
# Volume of each node; fixed. An empty class means the default one.
storage: {size: 20Gi, class: ""}
# A limit for the processor would pause the leader, and cause elections.
resources:
  requests: {cpu: 500m, memory: 1Gi}

# No two nodes share a value of this label. "" lets them share a machine, for tests.
antiAffinityKey: kubernetes.io/hostname
nodeSelector: {}
tolerations: []
podAnnotations: {}
# Time for which a restarted node must be ready before the next one stops. Clients find its new address meanwhile.
# Kubernetes before 1.34 does not wait for it.
minReadySeconds: 30

# Your Secret with the entry cluster.key; fixed. If empty, the installation makes one.
keySecret: ""
# Your Secret with the entry first-user, which holds "NAME:PASSWORD"; fixed. If empty, the installation makes one.
userSecret: ""
# Secret with tls.crt, tls.key and ca.crt. It gives TLS to all ports for clients and to the admin port.
tlsSecret: ""
# Secret for TLS between nodes, with ca.crt, and POD.crt and POD.key for each pod; fixed.
peerTLSSecret: ""

# Further settings of `holdfast serve`, such as {default-partitions: 6}.
settings: {}

external:
  # Gives each pod a load balancer. Clients outside are told the name POD.DOMAIN. Needs tlsSecret.
  domain: ""
  annotations: {}
  sourceRanges: []

monitoring:
  # Adds a ServiceMonitor and a PrometheusRule. Needs the Prometheus Operator.
  enabled: false
  # The rules cover all clusters of one Prometheus, so one release with them is enough.
  rules: true
  # Labels by which your Prometheus selects them.
  labels: {}
  # Secret with the entry token, from `holdfast token --read-only`. Needed unless admin-open-reads is true.
  tokenSecret: ""

backup:
  # Your PersistentVolumeClaim for backups. It turns the CronJob on.
  claim: ""
  schedule: "0 2 * * *"
  keep: 7
  # Age of the last backup at which the alarm begins.
  maxAgeHours: 26

# Only for `helm template`: a Job on the volume of one stopped pod. The action is inspect, recover or restore.
repair: {action: "", pod: 0}
