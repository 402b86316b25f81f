#!/bin/bash
# Runs Kubernetes with one node: kube-node.sh BASE TOOLS CGROUP
#
# It is the first process of new namespaces, so its end is the end of all pods. Its addresses exist
# only in its own network. dnsmasq stands in for CoreDNS and kube-proxy: the name of each service
# leads to its pods.
set -euo pipefail
base=$1 cgroup=$3
export PATH=$2:$PATH:/usr/sbin KUBECONFIG=$base/kubeconfig
cd "$base"

# The mounts of other tests must end when those unmount them.
findmnt --raw --noheadings --output TARGET --types fuse,fuse.cfs,fuseblk,fuseblk.cfs,tmpfs,ext4,xfs,nsfs | { grep '^/tmp/' || true; } |
  sort --reverse | while read -r path; do umount --lazy --no-canonicalize "$(printf %b "$path")" || true; done
mkdir -p lib log cni pki settings
mount --bind lib /var/lib
mount --bind log /var/log
mount -t tmpfs tmpfs /run
# The kubelet would change these for the whole machine.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=settings/$(basename "${setting%=*}")
  echo "${setting#*=}" >"$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared /
for hierarchy in $(findmnt --noheadings --output TARGET --types cgroup,cgroup2); do mkdir "$hierarchy/$cgroup"; done

hostname node1
ip link set lo up
ip link add cni0 address 02:00:00:00:00:01 type bridge
ip address add 10.244.0.1/24 dev cni0
ip address add 10.96.0.1/32 dev lo
ip link set cni0 up

cat >cni/10-bridge.conflist <<END
{ "cniVersion": "1.0.0", "name": "pods", "plugins": [{ "type": "bridge", "bridge": "cni0", "isGateway": true,
  "ipam": { "type": "host-local", "subnet": "10.244.0.0/24", "routes": [{ "dst": "0.0.0.0/0" }] } }] }
END
cat >containerd.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  disable_apparmor = true
  restrict_oom_score_adj = true
[plugins."io.containerd.grpc.v1.cri".cni]
  bin_dir = "/usr/lib/cni"
  conf_dir = "$base/cni"
END
: >resolv.conf
cat >kubelet.yaml <<END
{ "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
  "authentication": { "anonymous": { "enabled": true }, "webhook": { "enabled": false } },
  "authorization": { "mode": "AlwaysAllow" },
  "cgroupDriver": "cgroupfs", "cgroupRoot": "/$cgroup", "failSwapOn": false,
  "clusterDNS": ["10.96.0.1"], "clusterDomain": "cluster.local", "resolvConf": "$base/resolv.conf",
  "evictionHard": { "memory.available": "1Mi" }, "imageGCHighThresholdPercent": 100,
  "volumePluginDir": "$base/volume-plugins", "syncFrequency": "5s", "volumeStatsAggPeriod": "5s" }
END
token=$(openssl rand -hex 16)
echo "$token,admin,admin,system:masters" >pki/tokens.csv
openssl genrsa -out pki/accounts.key 2048
cat >kubeconfig <<END
{ "apiVersion": "v1", "kind": "Config", "current-context": "test",
  "clusters": [{ "name": "test", "cluster": { "server": "https://10.96.0.1", "certificate-authority": "$base/pki/apiserver.crt" } }],
  "users": [{ "name": "admin", "user": { "token": "$token" } }],
  "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "admin" } }] }
END

start() { "$@" >"log/$1.log" 2>&1 & }
start containerd --config containerd.toml
start etcd --data-dir /run/etcd
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir pki --secure-port 443 --advertise-address 10.96.0.1 \
  --service-cluster-ip-range 10.96.0.0/24 --token-auth-file pki/tokens.csv --authorization-mode RBAC --allow-privileged \
  --service-account-issuer https://kubernetes.default.svc.cluster.local --kubelet-preferred-address-types InternalIP \
  --service-account-key-file pki/accounts.key --service-account-signing-key-file pki/accounts.key
until kubectl get --raw /readyz >/dev/null 2>&1; do sleep 1; done
start kube-controller-manager --kubeconfig kubeconfig --leader-elect=false --secure-port 0 --root-ca-file pki/apiserver.crt \
  --service-account-private-key-file pki/accounts.key --flex-volume-plugin-dir volume-plugins
start kube-scheduler --kubeconfig kubeconfig --leader-elect=false --secure-port 0
start kubelet --config "$base/kubelet.yaml" --kubeconfig kubeconfig --node-ip 10.244.0.1 --node-labels topology.kubernetes.io/zone=a

: >hosts
start dnsmasq --keep-in-foreground --conf-file=/dev/null --user=root --pid-file= --no-resolv --no-hosts --local=/#/ \
  --addn-hosts="$base/hosts" --listen-address=10.96.0.1 --bind-interfaces
dns=$!
names='{{range .items}}{{$service := printf "%s.%s.svc.cluster.local" (index .metadata.labels "kubernetes.io/service-name") .metadata.namespace}}
{{range .endpoints}}{{if .conditions.ready}}{{index .addresses 0}} {{$service}} {{with .hostname}}{{.}}.{{$service}}{{end}}
{{end}}{{end}}{{end}}'
touch started
while :; do
  kubectl get endpointslices --all-namespaces --watch --output name | while read -r _; do
    kubectl get endpointslices --all-namespaces --output go-template="$names" >hosts.new && mv hosts.new hosts && kill -HUP $dns
  done || sleep 1
done
