# The bucket of an S3 tier, whose server is lost. The restore is a copy, and leaves the bucket as it is.
start() {
  start_s3
  if [ "$action" = make ]; then serve server server start --shards 2 --data run/drive; fi
}
write() {
  mkdir run/drive
  start
  cfs admin tier set --s3 s3://bucket/tier "${s3_flags[@]}" --key-file throw-away.key
  cfs mount mnt
  write_tree
  cfs umount mnt
  cfs admin tier flush
}
show() {
  mkdir run/restored
  cfs repair --from-s3 s3://bucket/tier "${s3_flags[@]}" --key-file throw-away.key --copy --verify --data run/restored >&2
  serve restored server start --data run/restored --listen 127.0.0.1:9410
  cfs mount --server 127.0.0.1:9410 mnt >&2
  show_tree
  cfs umount mnt >&2
}
