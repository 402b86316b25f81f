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

const answerTimeoutMs = 30_000;

/**
 * A bind mount shows a directory of an earlier mount of its device, and only that one takes calls
 * (proc_pid_mountinfo(5), fields 3 to 5).
 */
function bindingOf(mount: MountEntry): { readonly origin: MountEntry; readonly directory: string } {
  const lines = readFileSync("/proc/self/mountinfo", "utf8").split("\n");
  const all = lines.map((line) => line.split(" ").map(unescapeOctal));
  const [, , device, directory = "/"] = all.findLast((fields) => fields[4] === mount.mountpoint) ?? [];
  const first = all.find((fields) => fields[2] === device && fields[3] === "/")?.[4];
  const isOnTop = all.findLast((fields) => fields[4] === first)?.[2] === device;
  return { origin: first !== undefined && isOnTop ? { ...mount, mountpoint: first } : mount, directory };
}

function rootOf(mount: MountEntry): string {
  return resolve(mount.subdir ?? "/", `.${bindingOf(mount).directory}`);
}

/** Without an answer the command fails, because it might lock or delete the wrong place. */
async function askMount<Answer>(mount: MountEntry, method: string): Promise<Answer | null> {
  try {
    return await callMount<Answer>(bindingOf(mount).origin, { method, args: {} }, { signal: AbortSignal.timeout(answerTimeoutMs) });
  } catch (cause) {
    // A mount of an older release, of another user, or from outside a container.
    if (cause instanceof CfsError && ["NOT_SUPPORTED", "ACCESS_DENIED"].includes(cause.code)) return null;
    const details = { next: "give the path from the root of the file system" };
    throw new CfsError("IO", `the mount at ${mount.mountpoint} does not say which directory it shows`, { cause, details });
  }
}

async function isSubdirMoved(mount: MountEntry): Promise<boolean> {
  return mount.subdir !== undefined && (await askMount<{ isMoved: boolean }>(mount, "isSubdirMoved"))?.isMoved === true;
}

function moved({ mountpoint }: MountEntry, next: string): CfsError {
  return new CfsError("NOT_FOUND", `the directory that is mounted at ${mountpoint} was moved or deleted`, { details: { next } });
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
  if (await isSubdirMoved(mount)) throw moved(mount, "mount it again with its present path");
  return { path: join(rootOf(mount), relative(mount.mountpoint, path)), mount };
}

/** The mount table does not show that a tenant's mount begins at its directory. */
async function prefixOf(mount: MountEntry): Promise<string> {
  return (await askMount<{ path: string }>(mount, "prefix"))?.path ?? "/";
}

/** A path inside a mount goes to its servers, and any other to `server`. No path is the root. */
export async function clusterPath(text: string | undefined, server: ServerAddress): Promise<ClusterPath> {
  if (text === undefined) return { server, path: "/" };
  const inMount = await pathInMount(parsePath(text));
  if (inMount !== null) {
    if ((await askMount<{ isMoved: boolean }>(inMount.mount, "isTenantMoved"))?.isMoved)
      throw moved(inMount.mount, "give the present path from the root of the file system");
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
    if (first !== ".." && !isOnlyHere() && !(await isSubdirMoved(mount))) return join(mount.mountpoint, below);
  }
  return path;
}

export function notInMount(path: string): UsageError {
  const next = "name a path in one; a path from the root of the file system needs a mount of the cluster that --server names";
  return new UsageError(`${path} is not in a cfs mount`, next);
}
