# NFS shares in a store on a disk, and with their content in S3. cluster.sh has those in a cluster.
start() {
  start_s3
  serve nfs gateway nfs --config nfs.yaml
}
write() {
  mkdir disk
  cat >nfs.yaml <<YAML
portmapper: false
stores:
  disk: { type: disk, path: disk }
  cloud: { type: s3, url: "s3://bucket/nfs", endpoint: "http://127.0.0.1:9000" }
shares:
  - { name: /disk, metadata: disk }
  - { name: /cloud, metadata: disk, content: cloud }
YAML
  start
  script nfs-files.ts write /disk /cloud
}
show() { script nfs-files.ts show /disk /cloud; }
