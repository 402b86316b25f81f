/**
 * A batch that no copy of the state has space for waits, because the journal still has it and reads
 * go on. A database takes no write after a failed one, so it is opened again when there is space.
 *
 * Invariant: one copy at a time is closed, and only while another one answers reads. A lone copy
 * fails instead, and the next start opens it.
 */
import { pause, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";

import { freeBytesOf } from "../device/control-plane.ts";
import { lacksSpace } from "../device/lack-of-space.ts";
import type { Engine } from "./kv-options.ts";

interface Copy {
  engine: Engine;
  isComplete: boolean;
}

export interface WriteWhenSpaceParts {
  readonly clock: Clock;
  readonly log: Logger;
  /** The members of the store at the moment; none when it closes. */
  readonly copies: () => readonly Copy[];
  readonly open: (directory: string) => Promise<Engine>;
}

const retryMs = 250;
/** Opening turns the write buffers into tables. */
const openBytes = 8 << 20;

/** Wraps the writes of one batch. A full copy is given up once another one has stored it. */
export function writeWhenSpace(parts: WriteWhenSpaceParts, write: (copy: Copy) => Promise<void>): (copy: Copy) => Promise<void> {
  const reopenings = new Serial();
  let isStored = false;
  const recover = async (copy: Copy, reason: unknown): Promise<void> => {
    if (!lacksSpace(reason) || !copy.isComplete) throw reason;
    const { directory } = copy.engine;
    parts.log.warn("a drive has no space for the state; free space on it", { directory });
    for (;;) {
      await pause(parts.clock, retryMs);
      if (!parts.copies().includes(copy)) throw reason;
      if ((await freeBytesOf(directory)) >= openBytes) break;
      if (isStored) throw reason;
    }
    await reopenings.run(() => reopen(parts, copy, reason));
  };
  return async (copy) => {
    for (;;) {
      try {
        await write(copy);
        isStored ||= copy.isComplete;
        return;
      } catch (reason) {
        await recover(copy, reason);
      }
    }
  };
}

async function reopen({ copies, open }: WriteWhenSpaceParts, copy: Copy, reason: unknown): Promise<void> {
  if (!copies().includes(copy) || !copies().some((other) => other !== copy && other.isComplete)) throw reason;
  copy.isComplete = false;
  await copy.engine.close();
  const engine = await open(copy.engine.directory);
  if (!copies().includes(copy)) {
    await engine.close();
    throw reason;
  }
  copy.engine = engine;
  copy.isComplete = true;
}
