# The defaults run kv. docs/operate/deploy.md shows the values for another program.

image:
  # Name your registry. Without a registry, a node would pull whatever image has this name on Docker Hub.
  repository: localhost/understudy
  tag: "0.1.0"
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The program in the image, and further options of the program's `run` command.
program: kv
extraArgs: []

# The number of nodes. Before you lower the number, remove the last nodes from the cluster (see docs/operate/deploy.md).
replicas: 3
# The number of pods that start the cluster. The other pods join. The number cannot change after the installation.
founders: 3

init:
  # With true, the installation runs the command `init` in a Job. With false, the pods wait until you run it, or use their old volumes.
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
  # The HTTP API, the probes and the metrics.
  http: 8101
# The program's other client ports. Each name is a key of [[node]].
frontends:
  - name: redis
    port: 6379

tls:
  # With true, each pod needs a Secret POD-tls with ca.crt, tls.crt and tls.key.
  # With false, everybody who reaches a pod can read and change all data.
  enabled: true
  # Each pod mounts the Secrets of this many pods, so that new pods need no restart of the other pods.
  replicasMax: 16

users:
  # A Secret with the key users.toml: the users of a new cluster. With TLS, set either this value or cluster.anonymous.
  secretName: ""
  # A Secret with the key `secret`: the secret of a user with the role operate. It creates the cluster, and applies the settings.
  operatorSecretName: ""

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

# For the pods that create the cluster, and that apply the settings before an upgrade.
hookResources:
  requests: {cpu: 50m, memory: 64Mi}
  limits: {memory: 256Mi}

# The time that a node may take to load its records, before Kubernetes restarts the node.
startupSeconds: 1800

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

# Environment variables, which the configuration can use as ${NAME}.
env: []
podAnnotations: {}
nodeSelector: {}
tolerations: []
topologySpreadConstraints: []
# Empty prefers a separate machine for each pod.
affinity: {}
