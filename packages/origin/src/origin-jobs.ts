/** The long admin calls: refresh, warm up, evict and remove. Each can be repeated. */
import { CfsError, formatBytes, inParallel, shownName, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isUnlisted, live } from "@cfs/namespace";
import type { OriginRange } from "@cfs/namespace";
import type { OriginHost } from "./origin-host.ts";
import { awaitLook, walk } from "./origin-paths.ts";
import type { Target, Visitor } from "./origin-paths.ts";

export interface Job {
  readonly signal: AbortSignal;
  readonly progress: { phase: string; doneBytes: number; totalBytes: number; fileCount: number; readonly findings: string[] };
}

const warmStepBytes = 16 << 20;
/** Of one directory. Small files need many, because each waits for its fill. */
const warmsAtOnce = 128;
const largeWarmsAtOnce = 4;
const attemptsMax = 100;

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

function* stepsOf(files: readonly { readonly ino: InodeNumber; readonly sizeBytes: number }[]): Generator<OriginRange> {
  for (const { ino, sizeBytes } of files)
    for (let at = 0; at < sizeBytes; at += warmStepBytes)
      yield { ino, offsetBytes: at, lengthBytes: Math.min(warmStepBytes, sizeBytes - at) };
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
  progress.phase = "fetching";
  const warm = async (range: OriginRange): Promise<void> => {
    signal.throwIfAborted();
    // The bucket has replaced or deleted the file since its listing.
    await unless(["STALE_HANDLE"], () => host.callsOf.ofInode(range.ino).originWarm(range));
    progress.doneBytes += range.lengthBytes;
  };
  const fetch: Visitor["take"] = async (inos) => {
    const { small = [], large = [] } = Object.groupBy(await sized(inos), ({ sizeBytes }) => (sizeBytes < 1 << 20 ? "small" : "large"));
    await inParallel(stepsOf(small), warmsAtOnce, warm);
    await inParallel(stepsOf(large), largeWarmsAtOnce, warm);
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

/** `doneBytes` is what had been fetched, and `totalBytes` the size of all listed files. */
export async function remove(host: OriginHost, { signal, progress }: Job, { ino, path, setting }: Target): Promise<void> {
  const { keeper, changes, callsOf } = host;
  if (ino !== setting.root)
    throw new CfsError("INVALID", `${shownName(path)} lies inside an origin`, {
      details: { next: "name its top; see: cfs admin origin status" },
    });
  const sums = (await keeper.gather()).find((report) => report.setting.id === setting.id)?.sums;
  progress.phase = "removing";
  await keeper.turns.run(async () => {
    const present = host.node.settings.find(({ id }) => id === setting.id);
    if (present !== undefined) await keeper.store(present.id, { ...present, isRemoving: true });
  });
  // A server that has not heard of the removal yet may still list.
  for (let attempt = 1; ; attempt++) {
    await changes.clear(ino, { signal, onFiles: (count) => (progress.fileCount += count) });
    const unmark = (): Promise<boolean> =>
      callsOf
        .ofInode(ino)
        .originMarkTop(ino, null)
        .then(() => true);
    if (await unless(attempt < attemptsMax ? ["NOT_EMPTY"] : [], unmark)) break;
  }
  await keeper.turns.run(() => keeper.forget(setting.id));
  Object.assign(progress, { doneBytes: sums?.cachedBytes ?? 0, totalBytes: sums?.sizeBytes ?? 0 });
}
