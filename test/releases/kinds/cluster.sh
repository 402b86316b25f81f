# Three servers with certificates, a client machine, tokens, volumes and NFS stores.
use_past_clock
servers=(--server 127.0.0.1:9401,127.0.0.1:9402,127.0.0.1:9403)

# launch_node NUMBER VERB FLAGS...
launch_node() { launch "n$1" "${program[@]}" server "${@:2}" --data "n$1" --listen "127.0.0.1:940$1" --advertise "127.0.0.1:940$1"; }
token() { cfs admin token create --server 127.0.0.1:9401 --json "$@"; }
# as_client HOME ARGS...: another machine, with certificates of its own.
as_client() { HOME=$base/$1 cfs "${@:2}"; }
start_gateways() {
  launch nbd "${program[@]}" gateway nbd "${servers[@]}"
  serve nfs gateway nfs --config nfs.yaml
  ready nbd
}
start() {
  for number in 1 2 3; do launch_node $number start; done
  ready n1 n2 n3
  start_gateways
}
write() {
  mkdir n1 n2 n3 disk client
  launch_node 1 init --shards 4
  ready n1
  for number in 2 3; do
    launch_node $number join --token "$(token --node | field token)"
    ready n$number
  done
  cat >nfs.yaml <<YAML
portmapper: false
stores:
  disk: { type: disk, path: disk }
  main: { type: cluster, server: "${servers[1]}" }
shares:
  - { name: /metadata, metadata: main, content: disk }
  - { name: /content, metadata: disk, content: main }
YAML
  token --client | field token >unused.token
  as_client client mount --token "$(token --client --grant root | field token | tee used.token)" mnt
  mkdir mnt/tree
  write_tree mnt/tree
  cfs umount mnt
  start_gateways
  write_volumes 10809 "${servers[@]}"
  script nfs-files.ts write /metadata /content
}
show() {
  as_client client mount "${servers[@]}" mnt >&2
  show_tree mnt/tree
  cfs umount mnt >&2
  show_volumes 10809
  script nfs-files.ts show /metadata /content
}
stop() {
  end TERM nbd nfs
  end TERM n1 n2 n3
}
# The old authority issues a certificate for the unused token, and none for the used one.
check() {
  mkdir second third
  as_client second volume certificates run/second --token "$(cat unused.token)"
  { as_client third volume certificates run/third --token "$(cat used.token)" 2>&1 || true; } | grep KEY_REJECTED
  cfs fsck "${servers[@]}"
  cfs admin scrub "${servers[@]}" | grep "4 of 4 shards is equal"
}
