/** The POSIX cases that the Linux client cannot pass over NFS 3 or 4.2, each with its reason. */

const limits: readonly (readonly [cases: RegExp, reason: string, onlyVersion?: string])[] = [
  [/^(acl|inode-flags)\/|capabilities-go/, "the protocols have no POSIX ACLs, file capabilities and file flags"],
  [/xattr/, "extended attributes need NFS 4.2", "3"],
  [/fallocate|punch|zero-range|^seek\/(between|in-a-file-of-one|sees)|^signals\//, "fallocate and SEEK_HOLE need NFS 4.2", "3"],
  [/zero-range|keep-size-allocates/, "NFS 4.2 lacks these modes of fallocate"],
  [/^xattr\/(a-namespace-alone|security-|trusted-|user-only-on)/, "NFS 4.2 has only the attributes of users"],
  [/^xattr\/value-of-(4096|16384|65536)-/, "a shared directory on ext4 has no room for such a value"],
  [/^fallocate\/takes-whole-blocks/, "the used space after a write to a cluster is an estimate, which the client caches"],
  [/exchange|^rename\/(whiteout|noreplace.*nothing)/, "RENAME has no flags"],
  [/tmpfile/, "no call creates a file without a name"],
  [/^atime\//, "the server keeps access times, and the client reads from its cache"],
  [/^capabilities\//, "AUTH_SYS carries ids, but no capabilities"],
  [/removed-directory|directory-replaces-empty-one|open-directory-lives-on/, "the handle of a removed directory is stale"],
  [/open-file-lives-on|cannot-be-linked-again/, "the client renames an open file to .nfsXXXX instead of removing it"],
  [/^readdir\/permission-is-asked-at-open/, "no call opens a directory"],
  [/^flock\/(and-fcntl|on-a-read-only)|after-flock/, "the client sends flock as a lock of all bytes"],
  [/^ofd\/(and-posix|getlk)/, "the client reports a pid for the lock of an open file", "3"],
  [/before-1970|beyond-what-can-be-held/, "times have 32 bits without a sign", "3"],
  [/^open\/trunc-clears-set-id|after-truncate-to-the-same/, "the client does not send a size that stays the same"],
  [/^open\/trunc-needs-write/, "the client sends nothing to truncate an empty file that it opens for reading", "4.2"],
  [/program-replaced-by-(write|direct-write|copy-file-range)-has/, "an exec that overlaps a write uses the mode from before it", "4.2"],
  [/agree-on-one-clock/, "files get the time of the server, and the client has another clock"],
  [/^direct\/append/, "the client rejects O_DIRECT with O_APPEND"],
  [/chown-that-keeps-both-owners/, "the client sends nothing for this chown"],
  [/^rmdir\/mount-point/, "the case needs a root file system that can be written"],
];

/** These match a limit, but pass: they expect an error, or accept that a feature is missing. */
const passing = [
  /^path\/\w+xattr-|^xattr\/(unknown-|value-above)|^acl\/umask-counts-without/,
  /^fallocate\/(collapse-range|errors|posix-fallocate)|^tmpfile\/errors/,
  /^rename\/exchange-of-.*-and-nothing|^sticky\/exchange-foreign-both/,
];

export function isLimitOfNfs(name: string, version: string): boolean {
  if (passing.some((cases) => cases.test(name))) return false;
  return limits.some(([cases, , only = version]) => only === version && cases.test(name));
}
