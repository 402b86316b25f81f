/** The long admin calls: refresh, warm up and evict. Each can be repeated. */
import { CfsError, formatBytes, inParallel, shownName, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isUnlisted, live } from "@cfs/namespace";
import type { OriginRange } from "@cfs/namespace";
import { largeWarmsAtOnce, warmStepsOf } from "./fetcher.ts";
import type { OriginHost } from "./origin-host.ts";
import { awaitLook, walk } from "./origin-paths.ts";
import type { Target, Visitor } from "./origin-paths.ts";

export interface Job {
  readonly signal: AbortSignal;
  readonly progress: { phase: string; doneBytes: number; totalBytes: number; fileCount: number; readonly findings: string[] };
}

/** Of one directory. Small files need many, because each waits for its fill. */
const warmsAtOnce = 128;

async function isListed(host: OriginHost, directory: InodeNumber): Promise<boolean> {
  const inode = await host.node.parts.engine.views.inode(live, directory);
  return inode !== null && !isUnlisted(inode);
}

export async function refresh(host: OriginHost, { signal, progress }: Job, target: Target, isAll: boolean): Promise<void> {
  if (target.kind !== "directory")
    throw new CfsError("NOT_DIRECTORY", `${shownName(target.path)} is not a directory`, {
      details: { next: "name the directory that it is in" },
    });
  progress.phase = "listing";
  const enter = async (directory: InodeNumber): Promise<boolean> => {
    if (!isAll && directory !== target.ino && !(await isListed(host, directory))) return false;
    const calls = host.callsOf.pinned().ofInode(directory);
    for (
      let sinceMs = await calls.originRefresh(directory, null);
      sinceMs !== null;
      sinceMs = await calls.originRefresh(directory, sinceMs)
    )
      signal.throwIfAborted();
    return true;
  };
  await walk(host, target, { signal, enter, take: async (files) => void (progress.fileCount += files.length) });
}

export async function warmUp(host: OriginHost, { signal, progress }: Job, target: Target): Promise<void> {
  const { views, capacity } = host.node.parts.engine;
  const sized = async (inos: readonly InodeNumber[]): Promise<{ ino: InodeNumber; sizeBytes: number }[]> =>
    (await views.facts(live, inos)).map((facts, at) => ({ ino: inos[at] as InodeNumber, sizeBytes: facts?.sizeBytes ?? 0 }));
  const enter: Visitor["enter"] = (directory) => awaitLook(host, directory, null, signal).then(() => true);
  progress.phase = "listing";
  const count: Visitor["take"] = async (inos) => {
    for (const { sizeBytes } of await sized(inos)) progress.totalBytes += sizeBytes;
  };
  await walk(host, target, { signal, enter, take: count });
  const cachedBytes = (await host.keeper.gather()).reduce((sum, { sums }) => sum + sums.cachedBytes, 0);
  const roomBytes = Math.min(target.setting.sizeBytes || Infinity, cachedBytes + capacity.availableBytes);
  if (progress.totalBytes > roomBytes) {
    const text = `${shownName(target.path)} has ${formatBytes(progress.totalBytes)}, and the cache holds at most ${formatBytes(roomBytes)}`;
    throw new CfsError("NO_SPACE", text, {
      details: { next: "warm up a part of it, or raise --size; programs can read all of it anyway" },
    });
  }
  progress.phase = "caching";
  const warm = async (range: OriginRange): Promise<void> => {
    signal.throwIfAborted();
    // The bucket has replaced or deleted the file since its listing.
    await unless(["STALE_HANDLE"], () => host.callsOf.ofInode(range.ino).originWarm(range));
    progress.doneBytes += range.lengthBytes;
  };
  const fetch: Visitor["take"] = async (inos) => {
    const { small = [], large = [] } = Object.groupBy(await sized(inos), ({ sizeBytes }) => (sizeBytes < 1 << 20 ? "small" : "large"));
    await inParallel(warmStepsOf(small), warmsAtOnce, warm);
    await inParallel(warmStepsOf(large), largeWarmsAtOnce, warm);
    progress.fileCount += inos.length;
  };
  await walk(host, target, { signal, enter: async () => true, take: fetch });
}

export function evict(host: OriginHost, { signal, progress }: Job, target: Target): Promise<void> {
  progress.phase = "evicting";
  const take: Visitor["take"] = async (inos) => {
    const [first] = inos;
    for (
      let bytes: number | null = 0;
      first !== undefined && bytes !== null;
      bytes = await host.callsOf.ofInode(first).originEvictFiles(inos)
    ) {
      signal.throwIfAborted();
      progress.doneBytes += bytes;
    }
    progress.fileCount += inos.length;
  };
  return walk(host, target, { signal, enter: async () => true, take });
}
