/** The flow on one connection: what leaves, whether the server reads, and when it heard last. */
import { assert, CfsError, Periodic, wallMs } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import type { MountAdapter } from "../earlier/mount-adapter.ts";
import { encodeServerMessage } from "../format/server-format.ts";
import type { PongTime, ServerMessage } from "../format/server-format.ts";
import { Pongs } from "./pongs.ts";
import type { OtherServers, ShardLogs } from "./ports.ts";
import { rulesVersionOf } from "./shard-logs.ts";

/** The connection is paused while more payload than this waits. */
const queuedBytesMax = 24 << 20;
/** So many replies leave before the turn ends: the mount works on them while the server goes on. */
const repliesPerMessage = 4;

type LinkWireParts = Readonly<{ shards: ShardLogs; clock: Clock; logger: Logger; others: Pick<OtherServers, "isLicensed"> }>;

/** Files follow clocks that were set back by less, as after a wrong time zone. */
const setBackMsMax = 86_400_000;

function timeOf(clock: Clock): { time?: PongTime } {
  const bounds = clock.bounds?.();
  if (bounds === undefined || bounds.earliestMs < 0) return {};
  return { time: { ...bounds, stampMs: bounds.latestMs - wallMs(clock) > setBackMsMax ? bounds.latestMs : bounds.earliestMs } };
}

export class LinkWire {
  readonly #parts: LinkWireParts;
  readonly #connection: Connection;
  readonly #onFull: () => void;
  readonly #pongs: Pongs = new Pongs((sentMs) => {
    // A pong renews all leases of the mount, also those of other nodes. An earlier mount needs one
    // of each node, so that of the coordinator decides.
    if (this.#parts.others.isLicensed || this.adapter !== null)
      this.send({ type: "pong", sentMs, rulesVersion: rulesVersionOf(this.#parts.shards), ...timeOf(this.#parts.clock) });
  });
  readonly #whilePaused: Periodic;
  #heardMs: number;
  #replyCount = 0;
  #isPaused = false;
  /** Nothing leaves any more. */
  isEnded = false;
  /** Null unless the mount runs an earlier release. */
  adapter: MountAdapter | null = null;

  constructor(parts: LinkWireParts, connection: Connection, onFull: () => void) {
    this.#parts = parts;
    this.#connection = connection;
    this.#onFull = onFull;
    this.#heardMs = parts.clock.monotonicMs();
    this.#whilePaused = new Periodic(parts, { intervalMs: 200, failure: "sending a pong failed" }, () =>
      this.#isPaused && !this.isEnded ? this.#pongs.heard(this.heardMs) : "done",
    );
  }

  /**
   * When the client said something last, on the monotonic clock. A client is not silent while the
   * server does not read its connection.
   */
  get heardMs(): number {
    return this.#isPaused && !this.isEnded ? this.#parts.clock.monotonicMs() : this.#heardMs;
  }

  get #heldBytes(): number {
    return this.adapter?.heldBytes ?? 0;
  }

  noteHeard(): void {
    this.#heardMs = this.#parts.clock.monotonicMs();
  }

  answerPing(sentMs: number): void {
    this.#pongs.answer(sentMs, this.#heardMs);
  }

  endFrames(queuedBytes: number): void {
    this.#pongs.heard(this.#heardMs);
    if (queuedBytes + this.#heldBytes <= queuedBytesMax || this.#isPaused) return;
    this.#isPaused = true;
    this.#connection.pause();
    this.#whilePaused.start();
  }

  resumeIfRoom(queuedBytes: number): void {
    if (!this.#isPaused || queuedBytes + this.#heldBytes >= queuedBytesMax / 2) return;
    this.#isPaused = false;
    this.#heardMs = this.#parts.clock.monotonicMs();
    this.#connection.resume();
  }

  reply(message: ServerMessage, payload: readonly Uint8Array[], release: (() => void) | null): void {
    this.#transmit(encodeServerMessage(message), payload, release);
    if (++this.#replyCount % repliesPerMessage === 0) this.#connection.flush();
  }

  send(message: ServerMessage): void {
    const sent = this.adapter === null || this.isEnded ? message : this.adapter.translate(message);
    if (sent !== null && !this.isEnded) this.#transmit(encodeServerMessage(sent), [], null);
  }

  /**
   * A client that does not read what it asked for, or is just going, loses its connection; nothing
   * is thrown at whoever had an answer.
   */
  #transmit(head: Uint8Array, payload: readonly Uint8Array[], release: (() => void) | null): void {
    assert(!this.isEnded, "nothing leaves after the end");
    try {
      if (release) this.#connection.send({ head, payload }, release);
      else this.#connection.send({ head, payload });
    } catch (reason) {
      release?.();
      this.#parts.logger.warn("the send queue of a client is full, closing its connection", {
        peer: this.#connection.peer,
        reason: CfsError.from(reason).message,
      });
      this.#onFull();
    }
  }

  end(): void {
    assert(!this.isEnded, "a connection ends once");
    this.#heardMs = this.heardMs;
    this.isEnded = true;
  }
}
