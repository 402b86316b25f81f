/**
 * Gets the allotments of a mount. A stream asks for its next ones ahead, and learns from them how
 * large its segments may be (docs/adr/0122-segments-of-streams.md).
 *
 * Invariant: an allotment is used once, for its own file, and on the connection that got it.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import { allottedBytesMax, streamBytesMax } from "@cfs/session";
import type { Allotment } from "@cfs/session";
import type { SegmentPiece, SessionClient } from "@cfs/session/client";

export interface StreamAllotmentsParts {
  readonly remote: Pick<SessionClient, "allot" | "hasOthers" | "takesStreams" | "backlog">;
  readonly clock: Pick<Clock, "monotonicMs">;
}

interface Stream {
  /** Of its connection. */
  readonly signal: AbortSignal;
  /** From the last open allotment; 0 before the first one. */
  openBytes: number;
  askedMs: number;
  /** Null: the request has failed. */
  ahead: { readonly allotment: Promise<Allotment | null>; readonly askedMs: number }[];
}

const streamsMax = 16;
/** A stream asks for as many again when half of them are used. */
const aheadCountMax = 8;
/** An older allotment may name drives that have become full or slow since. */
const freshMs = 2_000;

export class StreamAllotments {
  readonly #parts: StreamAllotmentsParts;
  /** The one that was used last comes last. */
  readonly #streams = new Map<InodeNumber, Stream>();

  constructor(parts: StreamAllotmentsParts) {
    this.#parts = parts;
  }

  /** How large a segment of a stream into the file may be; 0 for the usual size. */
  bytesOf(ino: InodeNumber): number {
    const { signal, openBytes = 0 } = this.#streams.get(ino) ?? {};
    return signal?.aborted === false && openBytes > allottedBytesMax && !this.#isPaced ? openBytes : 0;
  }

  /** Under a rate limit each allotment is paid for, and large ones would come in bursts. */
  get #isPaced(): boolean {
    return (this.#parts.remote.backlog?.bytes ?? 0) > 0;
  }

  /**
   * Null: the server has to pack the pieces. They were collected for a larger segment than it
   * allows now. Or it is a single server, which stores a small segment sooner than it could allot
   * one.
   */
  async take(pieces: readonly SegmentPiece[], signal: AbortSignal, kin?: readonly InodeNumber[]): Promise<Allotment | null> {
    const { remote, clock } = this.#parts;
    const { ino } = pieces[0] as SegmentPiece;
    const lengthBytes = pieces.reduce((sum, piece) => sum + piece.lengthBytes, 0);
    if (lengthBytes <= allottedBytesMax) {
      const exact = remote.hasOthers ? remote.allot(ino, lengthBytes, kin) : null;
      if (lengthBytes > allottedBytesMax / 2 && remote.takesStreams && !this.#isPaced && isOneRange(pieces)) {
        const stream = this.#use(ino, signal);
        if (clock.monotonicMs() > stream.askedMs + freshMs) this.#askAhead(ino, stream, 1);
      }
      return exact;
    }
    const stream = this.#use(ino, signal);
    const next = stream.ahead.shift()?.allotment;
    const asked = next === undefined ? this.#ask(ino, stream) : next.then((ahead) => ahead ?? this.#ask(ino, stream));
    if (stream.ahead.length <= aheadCountMax / 2 && !this.#isPaced) this.#askAhead(ino, stream, aheadCountMax / 2);
    const allotment = await asked;
    return lengthBytes <= (allotment.openBytes ?? 0) ? allotment : null;
  }

  /** After a failure the server may choose other drives, and another layout. */
  forget(): void {
    this.#streams.clear();
  }

  #use(ino: InodeNumber, signal: AbortSignal): Stream {
    const known = this.#streams.get(ino);
    const stream = known?.signal === signal ? known : { signal, openBytes: 0, askedMs: -Infinity, ahead: [] };
    const nowMs = this.#parts.clock.monotonicMs();
    stream.ahead = stream.ahead.filter(({ askedMs }) => nowMs <= askedMs + freshMs);
    this.#streams.delete(ino);
    this.#streams.set(ino, stream);
    if (this.#streams.size > streamsMax) this.#streams.delete(this.#streams.keys().next().value as InodeNumber);
    return stream;
  }

  #askAhead(ino: InodeNumber, stream: Stream, count: number): void {
    const askedMs = (stream.askedMs = this.#parts.clock.monotonicMs());
    // The segment that needs it asks again, and so meets the failure.
    for (let at = 0; at < count; at++) stream.ahead.push({ allotment: this.#ask(ino, stream).catch(() => null), askedMs });
  }

  async #ask(ino: InodeNumber, stream: Stream): Promise<Allotment> {
    const allotment = await this.#parts.remote.allot(ino, streamBytesMax);
    stream.openBytes = Math.min(allotment.openBytes ?? 0, streamBytesMax);
    return allotment;
  }
}

function isOneRange(pieces: readonly SegmentPiece[]): boolean {
  return pieces.every(({ ino, offsetBytes }, at) => {
    const before = pieces[at - 1];
    return before === undefined || (before.ino === ino && before.offsetBytes + before.lengthBytes === offsetBytes);
  });
}
