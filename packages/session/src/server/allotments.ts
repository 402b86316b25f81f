/**
 * The segments that one connection of a mount packs itself, until a command names them.
 *
 * Invariant: a stored segment is either taken once for the log, or freed. It is freed when the
 * connection ends or its time is over, so a mount that is dead or fenced leaves nothing behind.
 */
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import { rulesWithStreams } from "@cfs/namespace";
import type { GroupMember } from "@cfs/namespace";
import { allottedBytesMax, encodeAllotment, streamBytesMax } from "../format/allotment-format.ts";
import type { AllotmentRequest, AllotRequest, JoinedWrites, NumberedWrite, PackedMessage } from "../format/allotment-format.ts";
import type { AllottedSegment, MountSegments, PushedSegment } from "./ports.ts";
import { logOf } from "./shard-logs.ts";
import { WriteSpace } from "./write-space.ts";
import type { WriteSpaceParts } from "./write-space.ts";

export interface AllotmentsParts extends WriteSpaceParts {
  readonly mountSegments: MountSegments;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Passes the message to the connection, if that is its last command so far. False otherwise. */
export type TakeAfter = (afterSeq: number, message: PackedMessage) => boolean;

interface Entry {
  readonly ino: InodeNumber;
  readonly rawBytes: number;
  readonly allotted: AllottedSegment;
  readonly cancelExpiry: () => void;
  state: "allotted" | "storing" | PushedSegment;
}

/** A mount has at most 64 MiB under way, in segments of at least 512 KiB. */
const entriesMax = 160;
const storedBytesMax = entriesMax * allottedBytesMax;
/** A drain waits for a minute for segments without a record. */
const lifeMs = 30_000;

export class Allotments {
  readonly #parts: AllotmentsParts;
  readonly #peer: string;
  readonly #space: WriteSpace;
  readonly #entries = new Map<string, Entry>();
  readonly #takeAfter: TakeAfter;
  /** Stores with writes that are under way, by the number of their last write. None rejects. */
  readonly #joining = new Map<number, Promise<unknown>>();
  /** The mount has packed a wrong segment. */
  #fault: CfsError | null = null;

  constructor(parts: AllotmentsParts, peer: string, takeAfter: TakeAfter) {
    this.#takeAfter = takeAfter;
    this.#parts = parts;
    this.#peer = peer;
    this.#space = new WriteSpace(parts);
  }

  /** Resolves with the body of the reply. */
  async answer(request: AllotmentRequest): Promise<Uint8Array> {
    if (this.#fault !== null) throw this.#fault;
    // Each write needs its own answer then, because fallocate may have reserved space for it.
    if (this.#space.isShort) throw new CfsError("NO_SPACE", "the drives are nearly full");
    if (request.kind === "allot") return this.#allot(request);
    const { token, joined } = request;
    const stored = this.#store(token);
    const isTaken = await (joined === undefined ? stored.then(() => false) : this.#join(token, stored, joined));
    return isTaken ? Uint8Array.of(1) : new Uint8Array(0);
  }

  /**
   * Segments are stored side by side, and their writes are taken in order. Behind a failed store
   * none are taken, because the mount has to send its payloads first.
   */
  #join(token: string, stored: Promise<void>, { afterSeq, members }: JoinedWrites): Promise<boolean> {
    const { seq } = members.at(-1) as GroupMember;
    const taken = stored.then(() => this.#joining.get(afterSeq)).then(() => this.#takeAfter(afterSeq, { type: "packed", token, members }));
    const end = (): boolean => this.#joining.delete(seq);
    this.#joining.set(seq, taken.then(end, end));
    return taken;
  }

  #allot({ ino, lengthBytes: wantedBytes, kin }: AllotRequest): Uint8Array {
    const { shards, mountSegments, clock } = this.#parts;
    const { state } = logOf(shards, ino);
    if (wantedBytes > streamBytesMax) throw new CfsError("INVALID", `${wantedBytes} bytes do not fit a segment`);
    if (wantedBytes > allottedBytesMax && (state.superblock()?.rulesVersion ?? 1) < rulesWithStreams)
      throw new CfsError("AGAIN", "the shard does not have the rules for streams yet");
    if (kin?.some((one) => logOf(shards, one) !== logOf(shards, ino)) === true)
      throw new CfsError("INVALID", "the files of a segment must lie in one shard");
    if (this.#entries.size >= entriesMax) this.#discardUnused();
    const allotted = mountSegments.allot(ino, wantedBytes, kin);
    const rawBytes = allotted.openBytes ?? wantedBytes;
    const cancelExpiry = clock.after(lifeMs, () => this.#discard(allotted.token));
    this.#entries.set(allotted.token, { ino, rawBytes, allotted, cancelExpiry, state: "allotted" });
    return encodeAllotment(allotted);
  }

  /** The end of each stream leaves allotments that the mount has asked for ahead. */
  #discardUnused(): void {
    const oldest = [...this.#entries.values()].find(({ state, allotted }) => state === "allotted" && allotted.openBytes !== undefined);
    if (oldest === undefined) throw tooMany();
    this.#discard(oldest.allotted.token);
  }

  async #store(token: string): Promise<void> {
    const entry = this.#entries.get(token);
    if (entry?.state !== "allotted") throw new CfsError("AGAIN", "the allotment is used, or has ended");
    const storedBytes = [...this.#entries.values()].reduce((sum, { state, rawBytes }) => sum + (state === "allotted" ? 0 : rawBytes), 0);
    if (storedBytes + entry.rawBytes > storedBytesMax) throw tooMany();
    entry.state = "storing";
    this.#parts.space.spend(entry.rawBytes);
    entry.state = await entry.allotted.store().catch((reason: unknown) => {
      this.#noteFailure(CfsError.from(reason));
      throw reason;
    });
    if (this.#entries.has(token)) return;
    entry.state.free();
    throw new CfsError("AGAIN", "the allotment has ended");
  }

  #noteFailure(error: CfsError): void {
    if (error.code !== "CORRUPT" || this.#fault !== null) return;
    this.#fault = error;
    this.#parts.logger.error("a mount has packed a wrong segment; check the memory of its machine", {
      peer: this.#peer,
      reason: error.message,
    });
  }

  /**
   * Takes the segment for the log. Throws AGAIN unless it holds exactly these writes: the mount
   * then connects again, and sends their payloads.
   */
  take(token: string, writes: readonly NumberedWrite[]): PushedSegment {
    const { shards } = this.#parts;
    const entry = this.#entries.get(token);
    if (entry === undefined || typeof entry.state === "string") throw new CfsError("AGAIN", "the segment of the writes is not stored");
    const { origins } = entry.state;
    const isAt = ({ command: { ino, offsetBytes, lengthBytes } }: NumberedWrite, at: number): boolean =>
      origins[at]?.ino === ino &&
      origins[at].offsetBytes === offsetBytes &&
      origins[at].lengthBytes === lengthBytes &&
      logOf(shards, ino) === logOf(shards, entry.ino);
    if (writes.length !== origins.length || !writes.every(isAt)) throw new CfsError("AGAIN", "the segment holds other writes");
    entry.cancelExpiry();
    this.#entries.delete(token);
    return entry.state;
  }

  #discard(token: string): void {
    const entry = this.#entries.get(token);
    this.#entries.delete(token);
    entry?.cancelExpiry();
    if (typeof entry?.state === "object") entry.state.free();
  }

  close(): void {
    for (const token of this.#entries.keys()) this.#discard(token);
  }
}

function tooMany(): CfsError {
  return new CfsError("AGAIN", "the mount has too many segments that no command names");
}
