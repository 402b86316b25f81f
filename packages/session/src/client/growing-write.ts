/**
 * The last command of a session while it is a write that takes further bytes (vfs: write-runs.ts).
 *
 * It is unsettled and kept like any command, but no server has seen it yet.
 * Invariant: it ends before any later command or request leaves. After that it never changes.
 */
import { CfsError, shardKeyCount } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { homeShardOf } from "@cfs/namespace";
import type { ClientCommand, Moment, Write } from "@cfs/namespace";
import type { OpenWrite } from "@cfs/vfs";
import { decodeBasis } from "./kept-basis.ts";
import { decodeClientMessage } from "../format/session-format.ts";
import type { KeptChange, KeptChanges } from "./kept-changes.ts";
import { commandFrame } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

export interface GrowingWriteParts {
  readonly clock: Pick<Clock, "after">;
  readonly kept: KeptChanges | null;
  /** Gets the command when it has ended. */
  readonly onEnded: (command: Write) => void;
}

const secondNs = 1e9;
/** A command grows for so long. Then it waits for company like any command (outgoing-frames.ts). */
export const growthMs = 8;

/** The write with more bytes and a later time. */
function grownWrite(first: Write, lengthBytes: number, laterNs: number): Write {
  const nsec = first.time.nsec + laterNs;
  return { ...first, lengthBytes, time: { sec: first.time.sec + Math.floor(nsec / secondNs), nsec: nsec % secondNs } };
}

/** The command of a process that has ended, with all that was appended to it. */
export function keptCommand({ seq, head, payload, laterNs, basis, fate, record }: KeptChange): UnsettledCommand {
  const message = decodeClientMessage(head);
  if (message.type !== "command") throw new CfsError("STALE_HANDLE", `kept change ${seq} is no command`);
  const first = message.command as ClientCommand;
  const [part] = payload;
  const command = first.type === "write" && part !== undefined && payload.length === 1 ? grownWrite(first, part.length, laterNs) : first;
  const slot = homeShardOf(command, shardKeyCount);
  const rest = { basis: basis.length === 0 ? null : decodeBasis(basis), fate, release: null, isCrossing: true, spaceBytes: 0 };
  return { seq, kept: record, frame: commandFrame(seq, command, payload), slot, ...rest };
}

export class GrowingWrite implements OpenWrite {
  readonly #parts: GrowingWriteParts;
  readonly #unsettled: UnsettledCommand;
  readonly #first: Write;
  readonly #buffer: Uint8Array;
  readonly #cancelWait: () => void;
  #lengthBytes: number;
  #laterNs = 0;

  /** `buffer` begins with the payload of `first`. */
  constructor(parts: GrowingWriteParts, unsettled: UnsettledCommand, first: Write, buffer: Uint8Array) {
    this.#parts = parts;
    this.#unsettled = unsettled;
    this.#first = first;
    this.#buffer = buffer;
    this.#lengthBytes = first.lengthBytes;
    this.#cancelWait = parts.clock.after(growthMs, () => this.end());
  }

  takes(lengthBytes: number, time: Moment): boolean {
    const laterNs = this.#nsUntil(time);
    return this.#lengthBytes + lengthBytes <= this.#buffer.length && laterNs >= 0 && laterNs < secondNs;
  }

  append(data: Uint8Array, time: Moment): void {
    this.#buffer.set(data, this.#lengthBytes);
    this.#lengthBytes += data.length;
    this.#laterNs = this.#nsUntil(time);
    if (this.#unsettled.kept !== null) this.#parts.kept?.growLast(this.#lengthBytes, this.#laterNs);
    if (this.#lengthBytes === this.#buffer.length) this.end();
  }

  #nsUntil({ sec, nsec }: Moment): number {
    const { time } = this.#first;
    return (sec - time.sec) * secondNs + (nsec - time.nsec);
  }

  /** To be called once. */
  end(): void {
    this.#cancelWait();
    const unsettled = this.#unsettled;
    let command = this.#first;
    if (this.#lengthBytes > command.lengthBytes) {
      command = grownWrite(command, this.#lengthBytes, this.#laterNs);
      unsettled.frame = commandFrame(unsettled.seq, command, [this.#buffer.subarray(0, this.#lengthBytes)]);
      unsettled.spaceBytes = this.#lengthBytes;
    }
    this.#parts.onEnded(command);
  }
}
