# Two sites that share a directory in both directions, with one conflict.
use_past_clock
# at SITE COMMAND...
at() { cfs "${@:2}" --server "127.0.0.1:94${1}0"; }
# launch_site SITE VERB FLAGS...
launch_site() { launch "s$1" "${program[@]}" server "${@:2}" --data "s$1" --listen "127.0.0.1:94${1}0" --advertise "127.0.0.1:94${1}0"; }
start() {
  for site in 1 2; do launch_site $site start; done
  ready s1 s2
}
mount_both() { for site in 1 2; do mkdir -p mnt$site; at $site mount mnt$site >&2; done; }
unmount_both() { for site in 1 2; do cfs umount mnt$site >&2; done; }
is_synced() { at 1 admin site status | grep ': synced' && at 2 admin site status | grep ': synced'; }
write() {
  mkdir s1 s2
  for site in 1 2; do launch_site $site init --shards 1; done
  ready s1 s2
  mount_both
  mkdir mnt1/shared
  write_tree mnt1/shared
  at 2 admin site add /shared --token "$(at 1 admin site token /shared --json | field token)"
  soon cmp mnt{1,2}/shared/large
  soon is_synced
  for site in 1 2; do at $site admin site pause; done
  for site in 1 2; do echo "of site $site" >mnt$site/shared/both; done
  for site in 1 2; do at $site admin site resume; done
  soon cmp mnt{1,2}/shared/both
  for site in 1 2; do soon has_conflict $site; done
  soon is_synced
  unmount_both
}
has_conflict() { at "$1" admin site conflicts | grep both; }
show() {
  mount_both
  for site in 1 2; do show_tree mnt$site/shared; done
  unmount_both
}
# The pair goes on with its old keys and bases: a deletion arrives, and does not come back.
check() {
  mount_both
  rm mnt1/shared/a/lines-900
  echo new >mnt2/shared/new
  soon cmp mnt{1,2}/shared/new
  soon test ! -e mnt2/shared/a/lines-900
  [ ! -e mnt1/shared/a/lines-900 ]
  for site in 1 2; do soon has_conflict $site; done
  unmount_both
  for site in 1 2; do at $site fsck; done
}
