# The region of this release. Clients that ask for copies in other regions count regions, not pods.
region: local

# With two or more pods, one can be restarted without an interruption for clients. With three, conditions also go on
# after a crash.
replicas: 3

# With 1, each pod has all data. With more, such as 64, the pods share it (docs/operate/partitions.md); run `merganser leave` in
# the last pod before you lower `replicas`. The number is the same in all regions. With volumes, you can multiply it later:
# run `merganser upgrade-check --partitions 16` in a pod, and upgrade each region's release with
# `--set partitions=16 --set settings.repartition=true`.
partitions: 1
# How many pods hold each partition, and the bytes of each object. The same in all regions.
copies: 2

# Addresses of nodes in other regions, such as wss://merganser.eu.example:7400.
join: []

image:
  repository: merganser
  # The version of the chart by default.
  tag: ''
  pullPolicy: IfNotPresent

# The secret of the cluster, which all regions share. Without `existing`, the chart creates one and keeps it. Tools that
# only render charts, such as Argo CD, need an existing one.
secret:
  # The name of a Secret with the key `secret`.
  existing: ''

# Your own certificate. Without `existing`, the nodes issue theirs.
tls:
  # The name of a Secret with the keys `tls.crt` and `tls.key`. The certificate needs the names of the service, and
  # *.NAME-nodes.NAMESPACE.svc for the pods.
  existing: ''
  # Whether other nodes need a certificate from the authority in its key `ca.crt`.
  mutual: false

# The DNS domain of Kubernetes, for the certificates that the nodes issue.
clusterDomain: cluster.local

# The name of a Secret with the keys `objects-access-key` and `objects-secret-key`: the credentials for S3.
objectsSecret: ''

# Any setting of docs/reference/server.md except the secrets, by the name of its flag: `grace: 20s`, `ttl: ['session:=30m']`.
# Ports, probes and the network policy follow them. $(POD_NAME) stands for the name of the pod.
settings: {}

# Further variables of the container, as in its `env` and `envFrom`: HTTPS_PROXY, NODE_EXTRA_CA_CERTS.
extraEnv: []
extraEnvFrom: []
# Further volumes of the pod and their mounts, for settings that name a file or folder, such as `jwt-key-file`.
extraVolumes: []
extraVolumeMounts: []

persistence:
  enabled: true
  size: 10Gi
  # The default class of the cluster if empty.
  storageClass: ''

service:
  type: ClusterIP
  port: 7400
  annotations: {}

# Only pods of this release, and these sources, can reach the nodes. An empty list allows everyone, because the nodes
# require credentials. The entries are those of a NetworkPolicy.
networkPolicy:
  enabled: true
  from: []

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# How long a pod serves on before it stops, so that the service sends it no more connections.
preStopSeconds: 5
# How long it may then take to hand over its data.
terminationGracePeriodSeconds: 60

resources:
  requests: { cpu: 250m, memory: 512Mi }
  limits: { memory: 2Gi }

podAnnotations: {}
podLabels: {}
# Further fields of the pod: nodeSelector, tolerations, affinity, imagePullSecrets, priorityClassName.
podSpec: {}
