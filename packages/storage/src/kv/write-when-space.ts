/**
 * A batch that no copy of the state has space for waits, because the journal still has it and reads
 * go on. A database takes no write after a failed one, so it is opened again when there is space.
 *
 * Invariants: a copy answers reads all the time (standby.ts). A full copy is given up only after
 * another one has stored the batch.
 */
import { CfsError, pause } from "@cfs/core";
import type { Logger } from "@cfs/core";

import { lacksSpace } from "../device/lack-of-space.ts";
import type { Engine } from "./kv-options.ts";
import { openStandby } from "./standby.ts";
import { writeToEach } from "./write-to-each.ts";
import type { WriteToEachOptions } from "./write-to-each.ts";

interface Copy {
  engine: Engine;
  readonly isComplete: boolean;
}

export interface WriteWhenSpaceParts<Member> extends WriteToEachOptions<Member> {
  readonly log: Logger;
  /** The members of the store at the moment. */
  readonly copies: readonly Member[];
  /** Of the batch before this one. */
  readonly batchNumber: number;
  readonly mayWait: () => boolean;
  readonly hasSpace: (directory: string) => Promise<boolean>;
  readonly open: (directory: string) => Promise<Engine>;
}

const retryMs = 250;
/** A compaction can spoil a standby while it is made. */
const failuresMax = 3;

/** Rejects if the batch lacks space on all copies and may not wait. */
export async function writeWhenSpace<Member extends Copy>(
  parts: WriteWhenSpaceParts<Member>,
  write: (copy: Member) => Promise<void>,
): Promise<void> {
  let isStored = false;
  const patiently = async (copy: Member): Promise<void> => {
    for (;;) {
      try {
        await write(copy);
        isStored ||= copy.isComplete;
        return;
      } catch (reason) {
        if (!lacksSpace(reason) || !copy.isComplete) throw reason;
        await reopen(parts, copy, reason, () => isStored);
      }
    }
  };
  const full = new Map<Member, CfsError>();
  const onFailed = (copy: Member, error: CfsError): void => (lacksSpace(error) ? void full.set(copy, error) : parts.onFailed(copy, error));
  await writeToEach(parts.copies, patiently, { ...parts, onFailed });
  for (const [copy, error] of full) if (!isStored && copy.isComplete) throw error;
  for (const [copy, error] of full) parts.onFailed(copy, error);
}

/** Waits for space. Throws `reason` when the copy is given up. */
async function reopen<Member extends Copy>(
  parts: WriteWhenSpaceParts<Member>,
  copy: Member,
  reason: unknown,
  isStored: () => boolean,
): Promise<void> {
  const { directory } = copy.engine;
  const use = async (engine: Engine): Promise<void> => {
    const old = copy.engine;
    if (!parts.copies.includes(copy)) return engine.close().then(() => Promise.reject(CfsError.from(reason)));
    copy.engine = engine;
    await old.close();
  };
  parts.log.warn("a drive has no space for the state; free space on it", { directory });
  let [hasStandby, failureCount] = [false, 0];
  while (parts.mayWait()) {
    await pause(parts.clock, retryMs);
    if (!parts.copies.includes(copy)) break;
    try {
      if (!(await parts.hasSpace(directory))) throw reason;
      if (!hasStandby) await use(await openStandby(directory, parts.batchNumber, parts.open));
      hasStandby = true;
      return await use(await parts.open(directory));
    } catch (failure) {
      if (!lacksSpace(failure) && ++failureCount === failuresMax) throw failure;
      if (lacksSpace(failure) && isStored()) break;
    }
  }
  throw reason;
}
