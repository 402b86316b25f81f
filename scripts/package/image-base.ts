/** The lower layer of the image: a small Debian without a package manager, and the user cfs. */
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { hash } from "node:crypto";
import type { Architecture } from "./architectures.ts";
import { unpackDebian } from "./debian.ts";
import { put, root, tarFlags, textOf, tool } from "./tools.ts";

/** Volumes keep files of this user and group, so the number must never change. */
export const imageUser = 9400;
export const imageHome = "/var/lib/cfs";

/**
 * A mount runs bash, the indexer getent from libc-bin, a drive with a device wipefs from
 * util-linux, and `kubectl cp` tar.
 */
const packages = "base-files bash ca-certificates coreutils dash findutils fuse3 grep libc-bin mount sed tar util-linux".split(" ");
const ownedByUser = [imageHome, "/srv/cfs"].map((path) => `.${path}`);

/** Does what the scripts of the packages would do. */
function configure(folder: string): void {
  const users = [
    ["root", 0, "/root", "/bin/bash"],
    ["cfs", imageUser, imageHome, "/usr/sbin/nologin"],
    ["nobody", 65534, "/nonexistent", "/usr/sbin/nologin"],
  ] as const;
  put(join(folder, "etc/passwd"), users.map(([name, id, home, shell]) => `${name}:x:${id}:${id}::${home}:${shell}\n`).join(""));
  put(join(folder, "etc/group"), `root:x:0:\ncfs:x:${imageUser}:\nnogroup:x:65534:\n`);
  put(join(folder, "etc/nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files dns\n");
  const authorities = join(folder, "usr/share/ca-certificates/mozilla");
  const texts = readdirSync(authorities).map((name) => `${readFileSync(join(authorities, name), "utf8").trim()}\n`);
  put(join(folder, "etc/ssl/certs/ca-certificates.crt"), texts.toSorted().join(""));
  for (const path of ["dev", "mnt", "srv"]) mkdirSync(join(folder, path), { recursive: true });
  for (const [path, target] of Object.entries({ "etc/mtab": "../proc/self/mounts", "var/run": "../run", "var/lock": "../run" })) {
    rmSync(join(folder, path), { recursive: true, force: true });
    symlinkSync(target, join(folder, path));
  }
  const slim = `rm -rf usr/share/man usr/share/info usr/share/locale usr/share/lintian usr/lib/*/gconv
    find usr/share/doc -type f ! -name copyright -delete
    chmod -R ug-s,go-w . && chmod 755 . && chmod 1777 tmp var/tmp`;
  tool("sh", ["-ec", slim], { cwd: folder });
}

/**
 * Returns the path of the layer, a tar file. Without `mayBeOld` it is made again, so that a release
 * has Debian's latest corrections.
 */
export function baseLayer(architecture: Architecture, mayBeOld: boolean): string {
  const cache = join(root, ".toolchain/image");
  const recipe = hash("sha256", textOf("scripts/package/image-base.ts") + textOf("scripts/package/debian.ts")).slice(0, 16);
  const path = join(cache, `${architecture.name}-${recipe}.tar`);
  if (mayBeOld && existsSync(path)) return path;
  mkdirSync(cache, { recursive: true });
  const work = mkdtempSync(join(cache, "work-"));
  try {
    const [cwd, draft] = [join(work, "root"), join(work, "layer.tar")];
    unpackDebian(cwd, architecture, packages);
    configure(cwd);
    // With a fixed date the layer changes only with its packages, so machines fetch it once.
    tool("tar", [...tarFlags(new Date(0)), "-cf", draft, "."], { cwd });
    for (const each of ownedByUser) mkdirSync(join(cwd, each), { mode: 0o700 });
    tool("tar", [...tarFlags(new Date(0), imageUser), "-rf", draft, ...ownedByUser], { cwd });
    renameSync(draft, path);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  return path;
}
