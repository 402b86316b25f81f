/**
 * At a start: makes the changes again that the redo log has behind the last commit.
 *
 * Invariant: a record counts as redone only when all of it is. One that a commit has in part is
 * repeated whole, which changes nothing for the content of a file. A command takes one step.
 */
import { CfsError } from "@cfs/core";
import type { RedoRecord } from "../parity/redo-format.ts";
import type { Pool } from "../pool.ts";
import { fromSystem, refusal } from "../refusal.ts";
import { Names } from "./names.ts";

async function redoOne({ catalog, commits, files }: Pool, names: Names, record: RedoRecord, done: () => void): Promise<void> {
  await commits.whenNotFull();
  commits.mustBeWritable();
  if (record.type === "command") {
    if (record.command.type === "makeNode") return names.makeNode(record.command, done);
    names.apply(record.command);
    return done();
  }
  const item = catalog.tree.item(record.ino);
  if (record.type === "touch") files.touch(item, record.time, record.mode);
  else if (record.type === "write") await files.write(item, record.offsetBytes, record.bytes);
  else if (record.type === "truncate") await files.truncate(item, record.sizeBytes, false);
  else await files.allocate(item, record);
  done();
}

/** `giveUp` gets the error of a record, and throws unless that record may be left out. */
async function redoAll(pool: Pool, giveUp: (reason: unknown) => void): Promise<void> {
  const { commits, files, logger, redo } = pool;
  const names = new Names(pool, commits, files.bodies);
  const frames = (await redo.read().catch(giveUp)) ?? [];
  for (const { position, record } of frames) {
    try {
      await redoOne(pool, names, record, () => redo.markRedone(position));
    } catch (reason) {
      giveUp(reason);
      redo.markRedone(position);
    }
  }
  if (frames.length > 0) logger.info("the last changes before the crash were redone", { count: frames.length });
}

/** If a record fails, it and the later ones wait for another start. `isForced` gives it up. */
export async function redoChanges(pool: Pool, isForced: boolean): Promise<void> {
  const { commits, logger, redo } = pool;
  try {
    await redoAll(pool, (reason) => {
      const error = fromSystem(reason);
      if (!isForced || !(error instanceof CfsError)) throw error;
      logger.error("a change from before the crash is given up", { reason: error.text });
    });
  } catch (reason) {
    if (!(reason instanceof CfsError)) throw reason;
    const next = "Remove the cause, and mount the pool again. To give these changes up: cfs pool mount --force";
    redo.obstacle = refusal("READ_ONLY", `the last changes before a crash wait beside the parity file: ${reason.text}`, next);
    logger.error("the pool is read-only", { reason: redo.obstacle.text });
  }
  await commits.commit();
  if (redo.obstacle !== null) return;
  await commits.exclusive(() => redo.begin());
  await commits.commit();
  await redo.removeFiles();
}
