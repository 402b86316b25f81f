# What the servers, the gateways and the driver share.
global:
  image:
    repository: localhost/cfs
    # Empty: the version of this chart.
    tag: ""
    pullPolicy: IfNotPresent
    # Names of Secrets.
    pullSecrets: []
  # Servers know each other by names in this domain.
  clusterDomain: cluster.local

servers:
  # With three, any one can fail. Before you lower it, drain and remove the last servers.
  replicas: 3
  # Each drive is a claim of its own. Kubernetes cannot change these values later.
  drives:
    count: 1
    size: 100Gi
    # A class of local volumes. Empty: the default class.
    storageClassName: ""
    # Each drive also gets a claim with volumeMode Block, which holds its file data. The claim above
    # then needs only 8Gi, and 1 % of this size. Only a new release can have devices.
    device:
      enabled: false
      size: 1Ti
      # A class of local block volumes. Empty: the class above.
      storageClassName: ""
  # required: a node runs one server at most. preferred: servers may share a node, and fail together.
  antiAffinity: required
  # Nodes with the same value of this label are one failure domain. Empty: each node is one.
  zoneLabel: topology.kubernetes.io/zone
  # A server that stops is in maintenance for so long. The others rebuild its data only after that.
  maintenance: 15m
  # A server that is told to stop goes on while another one is down. After this time it is killed.
  terminationGracePeriodSeconds: 2592000
  # Servers can go back to the old release until `cfs admin upgrade finish`. Recommended.
  holdUpgrade: false
  # profile: files/seccomp.json, which allows io_uring; each pod puts it on its node.
  # RuntimeDefault: most runtimes refuse io_uring, and servers use threads. Unconfined: no filter.
  seccomp: profile
  # More flags of `cfs kubernetes server`, such as --rebuild-rate=400M.
  extraArgs: []
  priorityClassName: system-cluster-critical
  # The budget of each server, such as 8Gi or 75%. Empty: its request, up to half of its limit.
  memory: ""
  resources: { requests: { cpu: 500m, memory: 1Gi } }
  nodeSelector: {}
  tolerations: []

s3:
  enabled: false
  replicas: 2
  # The directory that holds the buckets.
  root: /buckets
  # A Secret of the type kubernetes.io/tls. Empty: plain HTTP.
  tlsSecret: ""
  serviceType: ClusterIP
  extraArgs: []
  priorityClassName: ""
  resources: { requests: { cpu: 100m, memory: 512Mi } }
  nodeSelector: {}
  tolerations: []

# One gateway for NFS 4.1 and 4.2. Clients mount SERVICE:/cfs.
nfs:
  enabled: false
  # The directory to share. It must exist.
  path: /
  # The networks that may mount, as the pod sees their addresses. NFS has no passwords.
  # Clients must call from a port below 1024, unless extraArgs has --no-privileged-ports.
  allow: []
  squash: root
  serviceType: ClusterIP
  extraArgs: []
  priorityClassName: ""
  resources: { requests: { cpu: 100m, memory: 512Mi } }
  nodeSelector: {}
  tolerations: []

# The values of the chart cfs-csi, except server, authority, authorityConfigMap and image.
# Servers and gateways also use its kubeletDir, tokenSeconds, seLinuxType, apis and monitors.
driver: {}
