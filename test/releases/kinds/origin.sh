# An origin with write-back, killed with changes that its bucket lacks. A second cfs is the store.
ends_in_flight=yes
export AWS_ACCESS_KEY_ID=owner AWS_SECRET_ACCESS_KEY=throw-away-secret AWS_EC2_METADATA_DISABLED=true
store=(--server 127.0.0.1:9440)

start() {
  CFS_S3_ACCESS_KEY=$AWS_ACCESS_KEY_ID CFS_S3_SECRET_KEY=$AWS_SECRET_ACCESS_KEY CFS_S3_BUCKET=lab \
    serve store server start --shards 1 --no-index --data store --listen 127.0.0.1:9440 --s3 127.0.0.1:9000
  mkdir -p mnt-store
  cfs mount "${store[@]}" mnt-store
  soon find_bucket
  serve server server start --shards 2 --no-index --data d1
  cfs mount mnt
}
find_bucket() { bucket=$(find mnt-store -maxdepth 2 -name lab | grep .); }
write() {
  mkdir store d1
  start
  mkdir "$bucket"/{set,unlisted,old}
  for name in set/{cached,uncached,edited,deleted,renamed} unlisted/file old/file; do pattern "$name" 20000 >"$bucket/$name"; done
  cfs umount mnt-store
  cfs admin origin add /lab s3://lab "${s3_flags[@]}" --write-back
  pattern sent 30000 >mnt/lab/set/sent
  cat mnt/lab/set/{cached,edited} mnt/lab/old/file >/dev/null
  cfs admin origin flush /lab
  end TERM store
  pattern dirty 700000 >mnt/lab/set/dirty
  echo more >>mnt/lab/set/edited
  : >mnt/lab/set/_SUCCESS
  rm mnt/lab/set/deleted
  mv mnt/lab/set/{renamed,moved}
  mv mnt/lab/{old,new}
  cfs umount mnt
}
contents() { (cd "$1" && find . -type f -exec sha256sum {} + | sort -k 2); }
show() {
  soon cfs admin origin flush /lab
  contents mnt/lab | tee run/shown
  contents "$bucket" | diff run/shown - >&2
  cfs umount mnt >&2
  cfs umount mnt-store >&2
}
check() { cfs fsck; }
