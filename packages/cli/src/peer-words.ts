/**
 * The words of MinIO's mc, Ceph, ZFS, JuiceFS, Gluster and everyday English, in those of cfs.
 *
 * A meaning is a part of a command, and can end with flags for the hint. The likeliest meaning
 * comes first. An empty one means that the word says nothing. Plurals need no entry.
 */
const rows: readonly (readonly [words: string, ...meanings: string[]])[] = [
  ["admin, fs, file", ""],
  ["cluster", "admin", "setup"],

  ["disk, device, osd, brick, vdev, hdd, ssd", "drive"],
  ["add-brick", "drive add"],
  ["remove-brick", "drive remove"],
  ["replace-brick", "drive replace"],
  ["smart", "drive list --long"],
  ["server, peer, mon, mds", "node"],
  ["peer probe, server add, node add, host add", "setup join"],
  ["decommission", "node drain"],
  ["stop, server stop, service stop", "shutdown"],
  ["format, mkfs", "setup init", "server start"],
  ["install", "setup"],
  ["start", "server start"],
  ["zpool", "pool"],

  ["health", "admin status"],
  ["df, capacity, usage, free", "space"],
  ["stats, iostat, perf, profile, trace", "top", "figures"],
  ["metrics, prometheus", "figures"],
  ["log, history", "events", "audit"],
  ["console, ui, gui, web, webui", "dashboard"],
  ["mail, email, smtp, alert, notice, notification", "notify"],
  ["session, mount list, mount ls", "client list"],
  ["mount status", "status"],
  ["heal, resilver, bitrot, verify, check", "scrub", "fsck"],
  ["balance, balancer", "rebalance"],
  ["benchmark, speedtest", "bench"],
  ["debug, diag", "doctor"],

  ["user, account", "key", "person", "gateway smb user"],
  ["accesskey, access-key, svcacct, credential", "key"],
  ["auth", "token", "key"],
  ["idp, oidc, sso", "login-provider"],
  ["enroll", "enrol"],
  ["encrypt", "encryption", "kms"],

  ["mb", "bucket create"],
  ["rb", "bucket delete"],
  ["anonymous, public", "bucket set --access public"],
  ["share bucket, bucket share, bucket policy, bucket acl", "bucket set --access public", "key create --user USER"],
  ["share, export", "gateway nfs", "gateway smb", "bucket set --access public"],
  ["versioning", "bucket set --versioning on"],
  ["ilm, lifecycle", "bucket set --expire-days COUNT"],
  ["legalhold", "retention hold"],
  ["serve", "gateway"],
  ["rgw", "gateway s3"],
  ["samba, cifs", "gateway smb"],
  ["rbd, zvol", "volume"],

  ["snap", "snapshot"],
  ["snap-schedule, cron", "snapshot schedule"],
  ["restore, recover, undelete, undo, get back, get file", "trash restore", "snapshot restore"],
  ["rollback", "snapshot restore", "volume rollback"],
  ["backup", "snapshot", "tier", "sync"],
  ["limit", "admin quota", "rate"],
  ["config, setting, property", "policy"],
  ["compression, dedup, dedupe", "reduce"],
  ["cp, copy, mirror, rsync", "sync", "clone"],
  ["replicate, replication, geo-replication, send, receive", "site"],
  ["rmr", "discard"],
  ["stat", "info"],
  ["summary", "du"],

  ["list", "ls"],
  ["new, make, take", "create"],
  ["set", "policy set", "add"],
  ["change, edit, update, modify, enable, on", "set"],
  ["disable", "off"],
  ["destroy, del", "remove"],
  ["swap", "replace"],
];

/** By one word, or by two with a blank between them. */
export const peerWords: ReadonlyMap<string, readonly string[]> = new Map(
  rows.flatMap(([words, ...meanings]) => words.split(", ").map((word) => [word, meanings] as const)),
);

/** What people take for a command, and cfs does in another way. */
export const adviceByLine: ReadonlyMap<string, string> = new Map([
  ["cfs admin tier evict", "cfs evicts by itself when the drives fill up; to evict a directory: setfattr -n user.cfs.tier -v s3 DIR"],
]);
