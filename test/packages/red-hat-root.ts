/**
 * What the tests have of the RHEL family: its C library, which conda-forge repacks from the RPMs.
 * 2.34 is that of AlmaLinux 9.5, and 2.39 that of Rocky Linux 10.1.
 */
import { machine } from "node:os";
import { join } from "node:path";
import { must, root } from "./image-archive.ts";

/** Returns a new folder below `out` that has the library in lib64/. */
export async function redHatLibrary(out: string, processor: string, glibc: string): Promise<string> {
  const prefix = join(out, `glibc-${processor}-${glibc}`);
  const wanted = `sysroot_linux-${processor === "x86_64" ? "64" : processor}=${glibc}`;
  const places = ["--root-prefix", join(root, ".toolchain/conda-glibc"), "-p", prefix];
  await must(out, "micromamba", "create", "-qy", ...places, "--no-deps", "--override-channels", "-c", "conda-forge", wanted);
  return join(prefix, `${processor}-conda-linux-gnu/sysroot`);
}

/** Makes a root for in-root.sh. Its tools are static, so it has no other glibc. */
export async function redHatRoot(out: string, glibc: string): Promise<string> {
  const script = `mkdir -p "$1"/{dev,etc,lib64,media,proc,run,sys,tmp,usr/bin}; cd "$1"
    mmdebstrap --quiet --mode=chrootless --skip=check/chrootless --variant=extract --include=bash-static,busybox-static bookworm tools
    cp tools/bin/bash-static usr/bin/bash; cp tools/bin/busybox "$0/usr/bin/getent" usr/bin; rm -r tools
    for name in $(usr/bin/busybox --list); do [ -e "usr/bin/$name" ] || ln -s busybox "usr/bin/$name"; done
    cp -a "$0"/lib64/*.so.* lib64; ln -s usr/bin bin; ln -s lib64 lib
    echo root:x:0:0::/tmp:/bin/sh >etc/passwd; echo root:x:0: >etc/group`;
  const folder = join(out, `red-hat-${glibc}`);
  await must(out, "bash", "-ec", script, await redHatLibrary(out, machine(), glibc), folder);
  return folder;
}
