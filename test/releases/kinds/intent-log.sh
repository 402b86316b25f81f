# An NFS store whose last changes are only in its intent log. A read would end that state.
ends_in_flight=yes
start() { serve nfs gateway nfs --config nfs.yaml; }
write() {
  mkdir disk
  cat >nfs.yaml <<YAML
portmapper: false
stores:
  disk: { type: disk, path: disk }
shares:
  - { name: /disk, metadata: disk }
YAML
  start
  script nfs-files.ts write /disk
  script nfs-files.ts change /disk
  # The file data is in the log, and in no pack.
  grep -q -r "only logged" disk/cfs-logs
  if grep -q -r "only logged" disk/cfs-content disk/cfs-metadata; then return 1; fi
}
show() { script nfs-files.ts walk /disk; }
