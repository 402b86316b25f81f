/**
 * Stores the groups of large writes that have reached the server, so that they go past the log.
 *
 * A group's bytes are packed and written to the drives as soon as it is full, while what came
 * before it is still being worked on; only its entry in the log waits for its turn. So a stream of
 * writes keeps the drives busy, and nothing is logged that is not already on the drives.
 */
import { CfsError, Fifo, withinSpan } from "@cfs/core";
import type { Span } from "@cfs/core";
import type { Write } from "@cfs/namespace";
import { groupThresholds, WriteGroup } from "../writes/write-group.ts";
import type { SegmentWriter, StoredSegment } from "./ports.ts";
import { fullError } from "./write-space.ts";
import type { WriteSpace } from "./write-space.ts";

/** Groups being packed and written at once. Their fragments fit the pool beside a full queue. */
const groupsInFlightMax = 9;
/** A record of the log has 1 MiB, with its headers. */
const loggedBytesMax = (1 << 20) - 1024;

export interface PayloadWrite {
  readonly seq: number;
  readonly command: Write;
  readonly payload: Uint8Array;
}

export class PayloadGroup extends WriteGroup<PayloadWrite> {
  /** Null while it may grow, and of a group that is too small to skip the log. */
  stored: Promise<StoredSegment> | null = null;
}

/** Writes of a group, in their order, and where their bytes are now. */
export interface PlacedWrites {
  readonly writes: readonly PayloadWrite[];
  /** Null: they go through the log. An error: the drives did not take them. */
  readonly stored: StoredSegment | CfsError | null;
}

export interface WriteGroupsParts {
  readonly writer: SegmentWriter;
  readonly space: Pick<WriteSpace, "tryTake" | "whenTaken" | "isOwed" | "afterRefusal">;
  readonly spanOf?: ((firstSeq: number, lastSeq: number) => Span | null) | undefined;
}

export class WriteGroups {
  readonly #parts: WriteGroupsParts;
  readonly #sealed: Fifo<PayloadGroup> = new Fifo();
  #inFlight = 0;
  #isClosed = false;

  constructor(parts: WriteGroupsParts) {
    this.#parts = parts;
  }

  begin(shard: number, write: PayloadWrite): PayloadGroup {
    const group = new PayloadGroup(shard, groupThresholds.groupBytesMin, this.#parts.writer.rawBytesMax);
    this.add(group, write);
    return group;
  }

  add(group: PayloadGroup, write: PayloadWrite): void {
    group.add(write, write.payload.length);
    if (group.isFull) this.seal(group);
  }

  /** Stores a group that does not grow any more, as soon as few enough are being stored. */
  seal(group: PayloadGroup): void {
    group.seal();
    if (group.stored === null && group.skipsLog) this.#sealed.push(group);
    this.#storeSealed();
  }

  #storeSealed(): void {
    while (!this.#isClosed && this.#inFlight < groupsInFlightMax && this.#sealed.length > 0)
      this.#beginToStore(this.#sealed.shift() as PayloadGroup);
  }

  /** No further group begins, because the owner is about to free the payloads. */
  close(): void {
    this.#isClosed = true;
  }

  #beginToStore(group: PayloadGroup): void {
    if (group.stored !== null || !group.skipsLog) return;
    this.#inFlight++;
    group.stored = this.#store(group).finally(() => {
      this.#inFlight--;
      this.#storeSealed();
    });
    // Awaited when the group's turn comes; until then a failure must not count as unhandled.
    group.stored.catch(() => undefined);
  }

  /**
   * The turn of the group has come. One that could not be stored whole, because drives failed
   * meanwhile and the rest stores less at a time, comes write by write until `close`.
   */
  async *place(group: PayloadGroup): AsyncGenerator<PlacedWrites> {
    const { writes } = group;
    group.seal();
    this.#beginToStore(group);
    const stored = await this.#outcomeOf(writes, group.stored);
    if (!(stored instanceof CfsError) || writes.length === 1) {
      yield { writes, stored };
      return;
    }
    for (const write of writes) {
      if (this.#isClosed) return;
      yield { writes: [write], stored: await this.#outcomeOf([write], this.#store({ writes: [write] })) };
    }
  }

  /**
   * The log takes what the drives do not, because it waits for nodes and for space. A write that is
   * too large for it waits here.
   */
  async #outcomeOf(writes: readonly PayloadWrite[], first: Promise<StoredSegment> | null): Promise<PlacedWrites["stored"]> {
    const { space } = this.#parts;
    const commands = writes.map(({ command }) => command);
    for (let storing = first; storing !== null; storing = this.#store({ writes })) {
      const stored = await storing.catch((reason: unknown) => CfsError.from(reason));
      if (!(stored instanceof CfsError)) return stored;
      const isOwed = stored.code === "NO_SPACE" && commands.every((command) => space.isOwed(command));
      if (stored.code !== "UNREACHABLE" && !isOwed) return stored;
      if (writes.every(({ payload }) => payload.length <= loggedBytesMax)) break;
      if (writes.length > 1) return stored;
      await space.afterRefusal(stored);
      if (this.#isClosed) return stored;
    }
    await space.whenTaken(commands);
    return null;
  }

  /** Rejected without a trace on the drives when they are full up to the reserve. */
  async #store({ writes }: { readonly writes: readonly PayloadWrite[] }): Promise<StoredSegment> {
    const { space, writer, spanOf } = this.#parts;
    const commands = writes.map(({ command }) => command);
    const taken = space.whenTaken(commands);
    if (taken !== null) await taken;
    if (!space.tryTake(commands)) throw fullError();
    const pieces = writes.map(({ command: { ino, offsetBytes }, payload }) => ({
      views: [payload],
      lengthBytes: payload.length,
      ino,
      offsetBytes,
    }));
    return withinSpan(spanOf?.(writes[0]?.seq ?? 0, writes.at(-1)?.seq ?? 0) ?? null, () => writer.write(pieces));
  }
}
