/**
 * A path on the command line that means a place in a cluster: one inside a local mount, or else one
 * from the root of the file system.
 */
import { readFileSync } from "node:fs";
import { realpath } from "node:fs/promises";
import { join, normalize, relative, resolve } from "node:path";
import { placeOf } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { serversOfMount } from "../admin/mount-servers.ts";
import { parsePath, UsageError } from "./parse.ts";
import type { ServerAddress } from "./parse.ts";

export interface ClusterPath {
  readonly server: ServerAddress;
  /** From the root of the file system. */
  readonly path: string;
}

export const clusterPathHelp = "a path inside a cfs mount of this machine, or one from the root of the file system";

/** A bind mount shows a directory below the root (proc_pid_mountinfo(5), fields 4 and 5). */
function rootOf({ mountpoint, subdir = "/" }: MountEntry): string {
  const unescaped = (text: string): string =>
    text.replace(/\\([0-7]{3})/g, (_, digits: string) => String.fromCharCode(Number.parseInt(digits, 8)));
  const lines = readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  const bound = lines.map((line) => line.split(" ").map(unescaped)).findLast((fields) => fields[4] === mountpoint)?.[3] ?? "/";
  return resolve(subdir, `.${bound}`);
}

/** Gives a path from the root of the file system the form that it has on this machine. */
export function localPaths(mount: MountEntry): (path: string) => string {
  const root = rootOf(mount);
  return (path) => join(mount.mountpoint, relative(root, path));
}

/** Null if the path is in no cfs mount. Its symbolic links are followed if it exists. */
export async function pathInMount(local: string): Promise<{ readonly path: string; readonly mount: MountEntry } | null> {
  const named = placeOf(local);
  if (named.mount === null) return null;
  // The server says what is missing.
  const { path, mount } = placeOf(await realpath(named.path).catch(() => named.path));
  if (mount === null) throw new UsageError(`${local} leads out of its cfs mount, to ${path}`);
  return { path: join(rootOf(mount), relative(mount.mountpoint, path)), mount };
}

/** A path inside a mount goes to the servers of that mount, and any other to `server`. */
export async function clusterPath(text: string, server: ServerAddress): Promise<ClusterPath> {
  const inMount = await pathInMount(parsePath(text));
  if (inMount !== null) return { server: await serversOfMount(inMount.mount), path: inMount.path };
  if (text.startsWith("/")) return { server, path: normalize(text) };
  throw new UsageError(`${text} is not in a cfs mount; a path from the root of the file system begins with /`);
}
