# Volumes in a directory and in S3. Those in a cluster are in cluster.sh.
in_s3=(--s3 s3://bucket/disks "${s3_flags[@]}")
start() {
  start_s3
  launch file "${program[@]}" gateway nbd --dir file --listen 10801
  serve bucket gateway nbd --dir log "${in_s3[@]}" --listen 10802
  ready file
}
write() {
  start
  write_volumes 10801 --dir file
  write_volumes 10802 --dir log "${in_s3[@]}"
  # So the bucket has objects, and the log has a write that the bucket lacks.
  stop
  start
  qemu-io -f raw -c 'write -P 5 7M 4k' -c flush nbd://127.0.0.1:10802/disk
}
show() {
  show_volumes 10801
  show_volumes 10802
}
# The bucket alone has everything after a stop.
check() {
  show_volumes 10802 >run/before
  end TERM bucket
  serve bucket gateway nbd --dir new-log "${in_s3[@]}" --take-over --listen 10802
  show_volumes 10802 | diff run/before -
}
