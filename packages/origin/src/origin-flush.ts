/** The admin calls about what a bucket still lacks: flush, and the list of conflicts. */
import type { OriginConflictsReply } from "@cfs/api";
import { CfsError, counted, pause, shownName } from "@cfs/core";
import { isPassing } from "@cfs/engine";
import { conflictsName } from "@cfs/namespace";
import type { OriginHost } from "./origin-host.ts";
import type { Job } from "./origin-jobs.ts";
import { partsOfUrl } from "./settings.ts";
import type { OriginSetting } from "./settings.ts";
import type { FlushStep } from "./write-back/sender.ts";

/** `fileCount` also has the directories and the deletions. */
export async function flush(host: OriginHost, { signal, progress }: Job, { id, root, writer }: OriginSetting): Promise<void> {
  const { engine, clock } = host.node.parts;
  if (writer === undefined) return;
  progress.phase = "sending";
  const silent = await engine.snapshots.flushMounts();
  for (let serial: number | null = null, totalCount = 0; ;) {
    signal.throwIfAborted();
    if (host.node.settings.find((one) => one.id === id)?.isRemoving !== false) throw new CfsError("BUSY", "the origin is being removed");
    try {
      const step: FlushStep = await host.callsOf.ofInode(root).originFlush(id, serial);
      ({ serial } = step);
      [totalCount, progress.totalBytes] = [Math.max(totalCount, step.firstCount), Math.max(progress.totalBytes, step.firstBytes)];
      progress.doneBytes = step.isDone ? progress.totalBytes : Math.max(0, progress.totalBytes - step.dirtyBytes);
      progress.fileCount = step.isDone ? totalCount : Math.max(0, totalCount - step.dirtyCount);
      if (step.isDone) break;
      if (step.problem === null) continue;
      const { text, details } = step.problem;
      throw new CfsError("IO", `the bucket still lacks ${counted(step.dirtyCount, "change")}: ${text}`, { details });
    } catch (reason) {
      if (!isPassing(reason) || host.node.isClosed || !engine.shards.team.isCoordinator) throw reason;
      await pause(clock, 100);
    }
  }
  const { conflictCount = 0 } = (await host.keeper.gather()).find(({ setting }) => setting.id === id)?.sums ?? {};
  if (conflictCount > 0)
    progress.findings.push(`the folder of conflicts has ${counted(conflictCount, "file")}; see: cfs admin origin conflicts PATH`);
  for (const { host: name, mountpoint } of silent)
    progress.findings.push(`the mount ${name}:${mountpoint} does not answer, and may have more`);
}

export async function conflictsOf({ keeper, callsOf }: OriginHost, { id, root, url }: OriginSetting): Promise<OriginConflictsReply> {
  const report = (await keeper.gather()).find(({ setting }) => setting.id === id);
  if (report === undefined) throw new CfsError("NOT_FOUND", "the origin has been removed");
  const { path } = await keeper.infoOf(report);
  const conflicts = (await callsOf.ofInode(root).originConflicts(root)).map(({ name, key, sizeBytes, modifiedMs }) => ({
    path: key === "" ? "" : `${path}/${shownName(key.slice(partsOfUrl(url).prefix.length))}`,
    keptPath: `${path}/${conflictsName}/${shownName(name)}`,
    sizeBytes,
    modifiedMs,
  }));
  return { conflicts: conflicts.toSorted((one, other) => one.modifiedMs - other.modifiedMs), conflictCount: report.sums.conflictCount };
}
