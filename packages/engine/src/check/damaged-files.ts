/** From damaged segments to the paths of the files that lie in them. */
import type { InodeNumber, SegmentId } from "@cfs/core";
import type { Engine } from "../engine.ts";
import type { Inspection } from "../inspection.ts";
import { findPaths, inodesMax } from "./paths.ts";

/** Files named for one segment. */
const filesShown = 20;

/** For each segment, the files in it: a path, or "inode N" where it has no name. */
export async function filesIn(
  { allShards, inspection }: Pick<Engine, "allShards" | "inspection">,
  ids: readonly SegmentId[],
  signal: AbortSignal,
): Promise<Map<SegmentId, string[]>> {
  const users = await allShards.usersOf([...new Set(ids)]);
  const wanted = new Set(users.flatMap(([, numbers]) => numbers).slice(0, inodesMax));
  const paths = await pathsNow(inspection, wanted, signal);
  return new Map(users.map(([id, numbers]) => [id, numbers.map((ino) => paths.get(ino) ?? `inode ${ino}`).toSorted()]));
}

/** As `findPaths`, for the file system as it is now. */
export async function pathsNow(
  inspection: Inspection,
  wanted: ReadonlySet<InodeNumber>,
  signal: AbortSignal,
): Promise<Map<InodeNumber, string>> {
  return wanted.size === 0 ? new Map() : inspection.with(signal, (shards) => findPaths(shards, wanted, signal));
}

/** The end of a finding about a segment: whose bytes lie there. */
export function heldFiles(files: readonly string[] = []): string {
  if (files.length === 0) return "";
  const more = files.length - filesShown;
  return `; holds parts of ${files.slice(0, filesShown).join(", ")}${more > 0 ? ` and ${more} more files` : ""}`;
}
