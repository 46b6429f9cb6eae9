# The defaults run kv. docs/operate/kubernetes.md shows the values for another program.

# The name of the cluster and of its objects. Empty selects the name of the release.
fullnameOverride: ""

image:
  # Name your registry. Without a registry, a node would pull whatever image has this name on Docker Hub.
  repository: localhost/understudy
  tag: "0.2.0"
  # Pins the image, as in "sha256:...".
  digest: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The program in the image, and further options of the program's `run` command.
program: kv
extraArgs: []

# The number of nodes. Before you lower the number, remove the last nodes from the cluster (see docs/operate/kubernetes.md).
replicas: 3
# The number of pods that start the cluster. The other pods join, so leave this number as it is when you add nodes.
founders: 3

init:
  # With true, a Job runs the command `init` at the installation. With GitOps, set false after the first sync.
  enabled: true

memberCheck:
  # With true, a hook refuses an upgrade or a rollback that would leave a member of the cluster without a pod.
  enabled: true

# Further keys of [cluster].
cluster:
  profile: lan
# Further keys of every [[node]], such as memory_max.
node: {}
# The other tables of the configuration file, as TOML.
config: |
  [service.kv]

ports:
  # The traffic between nodes, over TCP and UDP.
  nodes: 7101
  # The calls and pages of the application.
  http: 8080
  # The commands of operators, the dashboard, the probes and the metrics.
  admin: 8101
# The program's other client ports. Each name is a key of [[node]], such as the key of an `on_each_connection`.
frontends:
  - name: redis
    port: 6379
# With true, the pods listen on IPv6 as well as on IPv4.
ipv6: false

tls:
  # With true, each pod needs a Secret POD-tls with ca.crt, tls.crt and tls.key.
  # With false, everybody who reaches a pod can read and change all data.
  enabled: true
  # Each pod mounts the Secrets of this many pods, so that new pods need no restart of the other pods.
  replicasMax: 16

users:
  # A Secret with the key users.toml: the users of a new cluster. With TLS, set either this value or cluster.anonymous.
  secretName: ""
  # A Secret with the key `secret`: the secret of a user with the role operate. It creates the cluster, and lists the members.
  operatorSecretName: ""

# The Service for clients. The port `admin` has the Service NAME-admin, which always stays inside Kubernetes.
service:
  type: ClusterIP
  annotations: {}
  # Further names under which clients reach the Service, such as the name of a load balancer.
  hosts: []
clusterDomain: cluster.local

networkPolicy:
  # With true, only the pods of this release reach the port `nodes`. The client ports stay open to everybody.
  enabled: true

storage:
  size: 10Gi
  # Empty selects the default storage class.
  className: ""

# A node derives its memory limit from the container's limit.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi

# For the Jobs that create the cluster and check its members.
jobResources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

# The time that a node may take to load its records, before Kubernetes restarts the node.
startupSeconds: 1800
# The longest time for which a stopping node waits until the others can do without it.
stopWaitSeconds: 300

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# Environment variables of the nodes, which the configuration can use as ${NAME}.
env: []
# Further volumes of the nodes, such as a Secret of your program, and their mounts.
extraVolumes: []
extraVolumeMounts: []
# An existing service account. Empty runs the nodes without a token.
serviceAccountName: ""
priorityClassName: ""
podLabels: {}
podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# Empty prefers a separate machine for each pod.
affinity: {}
