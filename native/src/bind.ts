/** Bind mounts by system calls. They need root and Linux 5.12. */
import { constants } from "node:os";
import { CfsError, errnoName } from "@cfs/core";
import { loadAddon } from "./binding.ts";

interface BindAddon {
  directoryOpenBeneath(top: Uint8Array, path: Uint8Array): Promise<number>;
  mountBind(directory: number, target: Uint8Array, set: number, clear: number): number;
  pathCachedStatus(path: Uint8Array, target: Uint8Array): number;
}

export const bindFlags = ["ro", "nosuid", "nodev", "noexec", "nosymfollow"] as const;
export type BindFlag = (typeof bindFlags)[number];

/** MOUNT_ATTR_… of mount_setattr(2). */
const attributes: Readonly<Record<BindFlag, number>> = { ro: 1, nosuid: 2, nodev: 4, noexec: 8, nosymfollow: 0x20_0000 };
/** In struct statx. */
const statusAt = { attributes: 8, major: 136, minor: 140 } as const;
const mountRootAttribute = 0x2000;
const addon = (): BindAddon => loadAddon() as BindAddon;
const terminated = (path: string): Buffer => Buffer.from(`${path}\0`);

function checked(result: number, what: string): number {
  if (result >= 0) return result;
  const details = result === -constants.errno.ENOSYS ? { next: "use Linux 5.12 or later" } : {};
  throw CfsError.fromErrno(-result, `${what} (${errnoName(-result)})`, { details });
}

/**
 * Opens a directory with O_PATH, off the event loop. `path` is relative to `top`. The kernel
 * follows no symbolic link in it and enters no other mount, whatever is renamed meanwhile.
 */
export async function openBeneath(top: string, path: string): Promise<number> {
  return checked(await addon().directoryOpenBeneath(terminated(top), terminated(path)), `the directory /${path} cannot be opened`);
}

/** The new mount has exactly these flags from its start. The file system is not asked. */
export function bindMount(source: number, target: string, flags: readonly BindFlag[]): void {
  const set = flags.reduce((sum, flag) => sum | attributes[flag], 0);
  // Kernels before 5.14 refuse the bit of nosymfollow, also to clear it.
  const clear = (attributes.ro | attributes.nosuid | attributes.nodev | attributes.noexec) & ~set;
  checked(addon().mountBind(source, terminated(target), set, clear), `nothing can be mounted at ${target}`);
}

/** MAJOR:MINOR of the mount at exactly this path, or null. That file system is not asked. */
export function deviceMountedAt(path: string): string | null {
  const status = Buffer.alloc(256);
  const result = addon().pathCachedStatus(terminated(path), status);
  if (result === -constants.errno.ENOENT || result === -constants.errno.ENOTDIR) return null;
  checked(result, `${path} cannot be examined`);
  if ((status.readUInt32LE(statusAt.attributes) & mountRootAttribute) === 0) return null;
  return `${status.readUInt32LE(statusAt.major)}:${status.readUInt32LE(statusAt.minor)}`;
}
