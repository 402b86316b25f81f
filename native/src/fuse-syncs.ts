/**
 * Mounts so that the kernel reports sync(2), syncfs(2) and umount(2), where it can.
 *
 * It sends DESTROY only to a mount of type fuseblk, and from Linux 6.18 on also SYNCFS
 * (docs/adr/0153-syncs-reach-the-mount.md).
 */
import { openSync } from "node:fs";
import { release } from "node:os";
import { CfsError } from "@cfs/core";
import { fuseMount, type FuseMountOptions } from "./fuse.ts";

export interface SyncedMount {
  /** The open /dev/fuse, which the caller owns. */
  readonly fd: number;
  /** Empty if the kernel reports these calls. */
  readonly whyNoSyncs: string;
  /** Each process that gets `fd` must get this descriptor too. Nobody may close it. */
  readonly namespaceFd?: number;
}

/**
 * The last process of a mount namespace unmounts before its files are closed. If it has /dev/fuse,
 * it waits for ever for its own answer to DESTROY. With this descriptor, the namespace ends later.
 */
let namespaceFd: number | undefined;

/** Empty if this kernel and this user can have such a mount. */
export function whyNoFuseSyncs(kernelRelease: string = release()): string {
  const [major = 0, minor = 0] = kernelRelease.split(".").map((part) => Number.parseInt(part, 10));
  if (major < 6 || (major === 6 && minor < 18)) return "the kernel is older than Linux 6.18";
  return process.geteuid?.() === 0 ? "" : "it was mounted without root";
}

export async function fuseMountForSyncs(options: FuseMountOptions): Promise<SyncedMount> {
  let whyNoSyncs = options.readOnly === true ? "it is read-only" : options.method === "helper" ? "fusermount3 made it" : whyNoFuseSyncs();
  if (whyNoSyncs === "") {
    try {
      namespaceFd ??= openSync("/proc/self/ns/mnt", "r");
      return { fd: await fuseMount({ ...options, hasBlockDevice: true }), whyNoSyncs, namespaceFd };
    } catch (reason) {
      // A container may have /dev/fuse and no loop devices. Any other cause fails again below.
      whyNoSyncs = `it got no loop device (${CfsError.from(reason).text})`;
    }
  }
  return { fd: await fuseMount(options), whyNoSyncs };
}
