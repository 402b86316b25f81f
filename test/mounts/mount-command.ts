/** Runs mount(8) and umount(8) with the helpers of this checkout, which no other process sees. */
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Cluster, programArguments } from "@cfs/testkit";

const helperNames = ["mount.fuse.cfs", "umount.fuse.cfs", "mount.fuseblk.cfs", "umount.fuseblk.cfs"];

/** Its result runs a script of bash in the base directory, in a mount namespace of its own. */
export function installHelpers({ base }: Cluster): (script: string) => [program: string, words: string[]] {
  mkdirSync(join(base, "sbin"));
  for (const name of helperNames) symlinkSync(join(import.meta.dirname, "../../deploy/mount.fuse.cfs"), join(base, "sbin", name));
  const words = [process.execPath, ...programArguments([])].map((word) => `'${word}'`);
  writeFileSync(join(base, "cfs"), `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
  // The mounts of other tests must not stay alive as copies.
  const prepare = `cd ${base}; export CFS=$PWD/cfs
    findmnt -rn -o FSTYPE,TARGET | sed -n 's/^fuse[a-z]*\\.[^ ]* //p' | grep -v "^$PWD/" | xargs -r umount -lci 2>/dev/null || true
    sbin=$(realpath /sbin); mount -t overlay helpers -o lowerdir=$PWD/sbin:$sbin $sbin`;
  return (script) => ["unshare", ["--mount", "bash", "-ec", `${prepare}\n${script}`]];
}
