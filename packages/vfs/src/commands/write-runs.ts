/**
 * Joins writes that continue each other into one command, a run.
 *
 * A program that writes a file in calls of 4 KiB would need a command, a message and an extent for
 * each call. So a write that continues the last command gets a larger buffer, and the next writes
 * fill it until the session sends the command. A run has the time of its last write.
 * Invariant: a run has the same effect as its writes in their order.
 */
import type { Inode, Write } from "@cfs/namespace";
import { contestedBytes } from "../backlog/durability.ts";
import type { Durability } from "../backlog/durability.ts";
import type { Remote } from "../ports/remote.ts";
import type { Attempts } from "./attempts.ts";
import type { CommandRunner } from "./command-runner.ts";
import { pieceBytesMax } from "./write-memory.ts";
import type { PooledPayload, WriteMemory } from "./write-memory.ts";

export interface WriteRunsParts {
  readonly remote: Pick<Remote, "openWrite" | "sharesWork">;
  readonly attempts: Pick<Attempts, "gate">;
  readonly commands: Pick<CommandRunner, "apply" | "applyJoined" | "submitRanged">;
  readonly durability: Durability;
  readonly pool: WriteMemory;
}

/** Of a write under a range lease. */
export interface Ranged {
  readonly inode: Inode;
  /** So many bytes will probably continue the write. */
  readonly missingBytes: number;
}

interface Run {
  readonly first: Write;
  readonly seq: number;
  readonly epoch: number;
  readonly payload: PooledPayload;
  lengthBytes: number;
}

/** The buffer of a run is so many times larger than the run before it. */
const growthFactor = 4;

export class WriteRuns {
  readonly #parts: WriteRunsParts;
  #last: Run | null = null;

  constructor(parts: WriteRunsParts) {
    this.#parts = parts;
  }

  /** Applies a write with a payload, inside a step. `data` is borrowed. True: it joined a run. */
  apply(command: Write, data: Uint8Array, ranged?: Ranged): boolean {
    const { remote, commands } = this.#parts;
    const open = remote.openWrite;
    const run = open === undefined ? null : this.#continued(command);
    if (run === null || open?.takes(data.length, command.time) !== true) {
      this.#begin(this.#marked(command), data, run?.lengthBytes ?? 0, ranged);
      return false;
    }
    commands.applyJoined(command, run.lengthBytes + data.length);
    run.lengthBytes += data.length;
    open.append(data, command.time);
    return true;
  }

  /**
   * Copies a range of a file, if the last run still has it all in memory. The server would
   * answer only after its commit. `changeSeq` is the last command that has changed the file.
   */
  read(changeSeq: number, offsetBytes: number, lengthBytes: number): Uint8Array | undefined {
    const run = this.#last;
    if (run?.seq !== changeSeq || run.epoch !== this.#parts.durability.epoch || run.payload.isReleased) return undefined;
    const buffer = run.payload.buffer ?? run.payload.parts[0];
    const begin = offsetBytes - run.first.offsetBytes;
    if (begin < 0 || begin + lengthBytes > run.lengthBytes || buffer === undefined) return undefined;
    return new Uint8Array(buffer.subarray(begin, begin + lengthBytes));
  }

  /** The last command, if it is a write that is not durable yet and that `next` continues. */
  #continued(next: Write): Run | null {
    const { durability } = this.#parts;
    const run = this.#last;
    if (run === null || run.seq !== durability.lastSeq || run.epoch !== durability.epoch || durability.isAllDurable) return null;
    const { first } = run;
    const isPlain = !first.spill && !next.spill && !first.killSetId && !next.killSetId;
    const isAlike = first.ino === next.ino && first.setTimes === next.setTimes && first.isShared === next.isShared;
    const isOfOneUser = first.caller.uid === next.caller.uid && first.caller.gid === next.caller.gid;
    const isNext = first.offsetBytes + run.lengthBytes === next.offsetBytes;
    return isPlain && isAlike && isOfOneUser && isNext ? run : null;
  }

  /**
   * The server owes the space for each write without the mark. The redo of a late change gets none,
   * because its file may be closed.
   */
  #marked(command: Write): Write {
    const { remote, attempts, durability } = this.#parts;
    const isShort = durability.spaceLeftBytes - command.lengthBytes < contestedBytes;
    return isShort && remote.sharesWork === true && attempts.gate === null ? { ...command, mayFail: true } : command;
  }

  #begin(first: Write, data: Uint8Array, beforeBytes: number, ranged?: Ranged): void {
    const { commands, durability, pool } = this.#parts;
    const wantedBytes = Math.min(Math.max(growthFactor * beforeBytes, data.length + (ranged?.missingBytes ?? 0)), pieceBytesMax);
    const payload = wantedBytes > data.length ? pool.copyToGrow(data, wantedBytes) : pool.copy(data);
    try {
      if (ranged === undefined) commands.apply(first, payload, data.length);
      else commands.submitRanged(first, payload, ranged.inode);
    } catch (reason) {
      payload.release();
      throw reason;
    }
    this.#last = { first, seq: durability.lastSeq, epoch: durability.epoch, payload, lengthBytes: data.length };
  }
}
