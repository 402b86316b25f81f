/**
 * The one list of the folders that cfs keeps among the files of users (docs/operating/drafts.md).
 *
 * A service may be running on its folder. So no other service sets back, moves or removes what is
 * in it. Gateways of a tenant see its directory as their root, and have their folders there.
 */
import { CfsError } from "./errors.ts";

export const gatewayFolders = { volumes: ".volumes", nfsStores: ".nfs-stores", nfsGateways: ".nfs-gateways" } as const;
export const siteFolders = { state: ".cfs-sites", conflicts: ".cfs-conflicts" } as const;
/** In each bucket. It belongs to the objects around it, so it goes back in time with them. */
export const bucketFolder = ".cfs-s3";

const serviceFolders: ReadonlySet<string> = new Set([...Object.values(gatewayFolders), ...Object.values(siteFolders)]);

/** The name counts only in a top: the root of the file system, or the directory of a tenant. */
export function isServiceFolderName(name: string): boolean {
  return serviceFolders.has(name);
}

/** Drafts, stashes and the folders of buckets have such names, in any directory. */
export function isReservedName(name: string): boolean {
  return name.startsWith(".cfs-");
}

/** The beginning of the path up to the folder of a service. Null if the path meets none. */
export async function serviceFolderOn<Part extends string>(
  path: readonly Part[],
  isTop: (directory: readonly Part[]) => Promise<boolean>,
): Promise<Part[] | null> {
  for (const [depth, name] of path.entries())
    if (isServiceFolderName(name) && (depth === 0 || (await isTop(path.slice(0, depth))))) return path.slice(0, depth + 1);
  return null;
}

export function serviceFolderRefusal(shownFolder: string): CfsError {
  const next = "to set all of it back, stop its gateways and move it away first; volumes have their own snapshots: cfs volume --help";
  return new CfsError("NOT_PERMITTED", `${shownFolder} belongs to cfs itself, and a service may be using it`, { details: { next } });
}
