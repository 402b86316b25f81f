# The servers of the cfs cluster: HOST:PORT, or several with commas between them.
# After --set, each comma needs a backslash: --set 'server=a:9400\,b:9400'
server: ""
# The fingerprint of the cluster's authority, from `cfs admin authority list`. It is no secret.
# While the authority is replaced, give both, with a comma between them.
authority: ""
# Instead of `authority`: a ConfigMap of this namespace that has the fingerprint in its key "authority".
authorityConfigMap: ""
# The directory of cfs in which the driver makes volumes.
root: /k8s
# The --root-dir of the kubelets.
kubeletDir: /var/lib/kubelet
# The life of the tokens of the driver and the gateways. The kubelet renews them daily, and volumes
# outlast an outage of the control plane by what is left. A stolen token counts as long.
tokenSeconds: 259200
# Make a ResourceQuota for the critical priority classes. It limits nothing, and GKE demands it.
priorityQuota: true
# Under SELinux, the type of the containers that use a directory of their node without privileges.
seLinuxType: spc_t
# Whether the cluster has the APIs of VolumeSnapshots and of the Prometheus operator: true, false or
# auto. `helm template` asks no cluster, so auto means false there.
apis: { snapshots: auto, monitors: auto }

image:
  repository: localhost/cfs
  # Empty: the version of this chart.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

controller:
  # A detach waits so long for a node that is silent, and then ends its session. All volumes of that
  # node then fail, so the time must outlast the replacement of the driver's pod.
  fenceAfter: 5m
  priorityClassName: system-cluster-critical
  resources: { requests: { cpu: 20m, memory: 128Mi } }
  nodeSelector: {}
  tolerations: []

# The keeper runs wherever the node part runs, so it has the same selector, tolerations and priority.
node:
  priorityClassName: system-node-critical
  # The mount of the node runs in this pod, and sizes its caches by a limit of memory.
  resources: { requests: { cpu: 100m, memory: 512Mi } }
  nodeSelector: {}
  tolerations: [{ operator: Exists }]
  # A cache of file data in this directory of each node, such as /nvme/cfs. Empty: none.
  # The mount of a node keeps the cache with which it began, until the node is drained.
  # With passthrough, the kernel reads large files from the cache, and verifies no checksum.
  cache: { hostPath: "", size: 100Gi, passthrough: false }
  # close and changes of names do not wait for the servers. Only fsync makes them durable then.
  writeBehind: false

keeper:
  # A keeper that is told to stop leaves as soon as no mount needs it. After this time it is killed.
  terminationGracePeriodSeconds: 86400
  resources: { requests: { cpu: 5m, memory: 64Mi } }

# An empty image is the one that suits this chart; `helm template` shows it.
sidecars:
  provisioner: { enabled: true, image: "" }
  # Without it, no lost node is fenced. Kubernetes cannot change `enabled` later.
  attacher: { enabled: true, image: "" }
  resizer: { enabled: true, image: "" }
  # It runs only where the API of VolumeSnapshots exists.
  snapshotter: { enabled: true, image: "" }
  registrar: { enabled: true, image: "" }
  resources: { requests: { cpu: 5m, memory: 32Mi } }

storageClass:
  enabled: true
  name: cfs
  isDefault: false
  reclaimPolicy: Delete
  parameters: {}
  mountOptions: []

# Made only where the API of VolumeSnapshots exists.
snapshotClass:
  enabled: true
  name: cfs
  deletionPolicy: Delete

# Made only where the API of the Prometheus operator exists.
monitors:
  enabled: true
  # The labels by which your Prometheus chooses its monitors.
  labels: {}
  # The label "cluster" of all figures. The alerts and dashboards of cfs need it.
  cluster: main
