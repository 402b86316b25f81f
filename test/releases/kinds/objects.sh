# Buckets of the S3 gateway: objects, versions, locks, rules, an access key, and an upload in parts
# that is not complete.
use_past_clock
start() {
  serve server server start --shards 2 --data d1
  serve gateway gateway s3 --listen 127.0.0.1:9000
}
write() {
  mkdir d1
  start
  cfs admin key create --user 0 --json >throw-away-key.json
  script s3-objects.ts write
}
show() { script s3-objects.ts show; }
stop() {
  end TERM gateway
  end TERM server
}
check() {
  script s3-objects.ts check
  cfs fsck
}
