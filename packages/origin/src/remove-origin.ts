/** Ends an origin, and leaves an empty directory. It deletes no object, and can be repeated. */
import { CfsError, counted, formatBytes, pause, shownName, unless } from "@cfs/core";
import type { OriginHost } from "./origin-host.ts";
import type { Job } from "./origin-jobs.ts";
import type { Target } from "./origin-paths.ts";

const attemptsMax = 100;
/** For the files that are in the bucket to become backed. */
const [settleMs, settleCount] = [100, 50];

/** The removal checks each name again, but has dropped the cache by then. */
async function mustHaveAllSent({ keeper, callsOf, node }: OriginHost, { path, setting }: Target): Promise<void> {
  await node.parts.engine.snapshots.flushMounts();
  for (let count = 0; ; count++) {
    const sums = (await keeper.gather()).find((report) => report.setting.id === setting.id)?.sums;
    const refuse = (text: string, next: string): never => {
      throw new CfsError("BUSY", `${shownName(path)} ${text}`, { details: { next: `${next}; or give that up with --force` } });
    };
    if (sums === undefined) return;
    const { dirtyCount, dirtyBytes, goneCount, conflictCount, recordCount, doubtCount } = sums;
    if (dirtyCount + goneCount > 0)
      refuse(
        `has ${counted(dirtyCount + goneCount, "change")} with ${formatBytes(dirtyBytes)} that the bucket lacks`,
        "run: cfs admin origin flush PATH",
      );
    if (conflictCount > 0) refuse(`keeps ${counted(conflictCount, "conflict")}`, "see: cfs admin origin conflicts PATH");
    if (recordCount === doubtCount) return;
    if (count === settleCount && doubtCount > 0)
      refuse("has files that are open, or that a request without an answer could still undo", "stop the programs, and wait 20 minutes");
    if (count === settleCount) refuse("has written files that are still open", "stop the programs");
    await callsOf.ofInode(setting.root).originFlush(setting.id, null);
    await pause(node.parts.clock, settleMs);
  }
}

/** `doneBytes` is what had been fetched, and `totalBytes` the size of all listed files. */
export async function remove(host: OriginHost, { signal, progress }: Job, target: Target, isForced: boolean): Promise<void> {
  const { keeper, changes, callsOf } = host;
  const { ino, path, setting } = target;
  if (ino !== setting.root)
    throw new CfsError("INVALID", `${shownName(path)} lies inside an origin`, {
      details: { next: "name its top; see: cfs admin origin status" },
    });
  const setRemoving = (isRemoving: boolean): Promise<void> =>
    keeper.turns.run(async () => {
      const present = host.node.settings.find(({ id }) => id === setting.id);
      if (present !== undefined && present.isRemoving !== isRemoving) await keeper.store(present.id, { ...present, isRemoving });
    });
  const isCareful = setting.writer !== undefined && !isForced;
  if (isCareful) await setRemoving(false).then(() => mustHaveAllSent(host, target));
  const sums = (await keeper.gather()).find((report) => report.setting.id === setting.id)?.sums;
  progress.phase = "removing";
  await setRemoving(true);
  const unmark = (): Promise<boolean> =>
    callsOf
      .ofInode(ino)
      .originMarkTop(ino, null, false)
      .then(() => true);
  try {
    // A server that has not heard of the removal yet may still list.
    for (let attempt = 1; ; attempt++) {
      await changes.clear(ino, { signal, isForced, onFiles: (count) => (progress.fileCount += count) });
      if (await unless(attempt < attemptsMax ? ["NOT_EMPTY"] : [], unmark)) break;
    }
  } catch (reason) {
    // A program has written meanwhile, and its files must get to the bucket.
    if (isCareful && CfsError.from(reason).code === "BUSY") await setRemoving(false);
    throw reason;
  }
  await keeper.turns.run(() => keeper.forget(setting.id));
  Object.assign(progress, { doneBytes: sums?.cachedBytes ?? 0, totalBytes: sums?.sizeBytes ?? 0 });
}
