/**
 * A path on the command line that means a place in a cluster: one inside a local mount, or else one
 * from the root of the file system.
 */
import { existsSync, readFileSync } from "node:fs";
import { realpath } from "node:fs/promises";
import { join, normalize, relative, resolve } from "node:path";
import { CfsError, listCfsMounts, placeOf, unescapeOctal } from "@cfs/core";
import type { MountEntry } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import { serversOfMount } from "../admin/mount-servers.ts";
import { formatServers, parsePath, UsageError } from "./parse.ts";
import type { ServerAddress } from "./parse.ts";

export interface ClusterPath {
  readonly server: ServerAddress;
  /** From the root of the file system. */
  readonly path: string;
}

export const clusterPathHelp = "a path inside a cfs mount of this machine, or one from the root of the file system";

const prefixTimeoutMs = 30_000;

/** A bind mount shows a directory below the root (proc_pid_mountinfo(5), fields 4 and 5). */
function rootOf({ mountpoint, subdir = "/" }: MountEntry): string {
  const lines = readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  const bound = lines.map((line) => line.split(" ").map(unescapeOctal)).findLast((fields) => fields[4] === mountpoint)?.[3] ?? "/";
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

/**
 * The mount table does not show that a tenant's mount begins at its directory. Without an answer
 * the command fails, because it might lock or limit the wrong place.
 */
async function prefixOf(mount: MountEntry): Promise<string> {
  const signal = AbortSignal.timeout(prefixTimeoutMs);
  try {
    return (await callMount<{ path: string }>(mount, { method: "prefix", args: {} }, { signal })).path;
  } catch (cause) {
    // A mount of release 0.1.0, a bind mount, or one of another user.
    if (cause instanceof CfsError && ["NOT_SUPPORTED", "ACCESS_DENIED"].includes(cause.code)) return "/";
    const details = { next: "give the path from the root of the file system" };
    throw new CfsError("IO", `the mount at ${mount.mountpoint} does not say which directory it shows`, { cause, details });
  }
}

/** A path inside a mount goes to its servers, and any other to `server`. No path is the root. */
export async function clusterPath(text: string | undefined, server: ServerAddress): Promise<ClusterPath> {
  if (text === undefined) return { server, path: "/" };
  const inMount = await pathInMount(parsePath(text));
  if (inMount !== null) {
    const [servers, prefix] = await Promise.all([serversOfMount(inMount.mount), prefixOf(inMount.mount)]);
    return { server: servers, path: resolve(prefix, `.${inMount.path}`) };
  }
  if (text.startsWith("/")) return { server, path: normalize(text) };
  throw new UsageError(`${text} is not in a cfs mount; a path from the root of the file system begins with /`);
}

/** Others stay untouched: a look into a mount whose servers are away waits until they are back. */
export function mountsToSearch(mounts: readonly MountEntry[], server: ServerAddress): readonly MountEntry[] {
  const addresses = formatServers(server).split(",");
  const isReadOnly = ({ options }: MountEntry): number => Number(options.split(",").includes("ro"));
  return mounts
    .filter(({ source }) => source.split(",").some((address) => addresses.includes(address)))
    .sort((one, other) => isReadOnly(one) - isReadOnly(other));
}

/**
 * The reverse of `clusterPath`, for a command that a mount carries out. A path from the root of the
 * file system gets its place in a mount of `server`. Any other path stays as it is.
 */
export async function localPath(text: string, server: ServerAddress): Promise<string> {
  const path = parsePath(text);
  if (!text.startsWith("/") || placeOf(path).mount !== null) return path;
  for (const mount of mountsToSearch(listCfsMounts(), server)) {
    const top = resolve(await prefixOf(mount), `.${rootOf(mount)}`);
    const below = relative(top, path);
    const [first = ""] = below.split("/");
    // /tmp/a means this machine, unless the file system has a /tmp too.
    const isOnlyHere = (): boolean => existsSync(join(top, first)) && !existsSync(join(mount.mountpoint, first));
    if (first !== ".." && !isOnlyHere()) return join(mount.mountpoint, below);
  }
  return path;
}

export function notInMount(path: string): UsageError {
  const next = "name a path in one; a path from the root of the file system needs a mount of the cluster that --server names";
  return new UsageError(`${path} is not in a cfs mount`, next);
}
