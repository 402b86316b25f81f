/**
 * The sending half of a fabric connection.
 *
 *     no lane ── a large payload ──► opening ── the probe has arrived ──► ready
 *        ▲                              └──── failed, stalled or idle ─────┤
 *        └─────────────────────────────────────────────────────────────────┘
 *
 * Payloads take the stream while no lane is ready. Otherwise its thread makes their offers, and
 * later frames wait for that.
 * Invariant: an offered payload stays borrowed until the peer has taken it. If the lane ends
 * before, the stream carries it. So a failure of the provider loses nothing, and ends no
 * connection.
 */
import { assert, BackOff } from "@cfs/core";
import { limits } from "../limits.ts";
import type { Frame } from "../transport.ts";
import { costOf, encodeControl, keyBytes, probeBytes } from "./control-format.ts";
import type { Control } from "./control-format.ts";
import { Lane, reasonText } from "./lane.ts";
import type { Outlet, Terms } from "./lane.ts";

interface Outgoing {
  readonly frame: Frame;
  readonly payloadBytes: number;
  readonly onSent: (() => void) | undefined;
}

const checkEveryMs = 1_000;
/** A lane ends after so many checks without progress. Frames wait only behind a stalled one. */
const checksMax = { stalled: 2, opening: 10, idle: 60 } as const;
const retryMsMin = 2_000;
const retryMsMax = 300_000;

function isLarge({ payloadBytes }: Outgoing): boolean {
  return payloadBytes >= limits.offerBytesMin;
}

export class Sender {
  /** Heads and payloads that wait for credit, or for an offer. */
  waitingBytes = 0;
  fabricBytes = 0;
  /** Why the last lane has failed. It is null again when a new one is ready. */
  problem: string | null = null;
  readonly #terms: Terms;
  readonly #outlet: Outlet;
  readonly #onMoved: () => void;
  readonly #waiting: Outgoing[] = [];
  /** They have their credit. The first one waits for its offer, and so does each large one. */
  readonly #staged: Outgoing[] = [];
  readonly #offered: Outgoing[] = [];
  /** The number of the first of `#offered`. */
  #oldestOffer = 0;
  #creditBytes: number = limits.streamWindowBytes;
  #lane: Lane | null = null;
  #isProbeSent = false;
  #laneCount = 0;
  #quietChecks = 0;
  #cancelCheck: () => void = () => {};
  readonly #retries = new BackOff(retryMsMin, retryMsMax);
  #retryAtMs = Number.NEGATIVE_INFINITY;

  /** `onMoved` is called after waiting frames have left. */
  constructor(terms: Terms, outlet: Outlet, onMoved: () => void) {
    this.#terms = terms;
    this.#outlet = outlet;
    this.#onMoved = onMoved;
  }

  get isEmpty(): boolean {
    return this.#waiting.length + this.#staged.length === 0;
  }

  send(frame: Frame, onSent: (() => void) | undefined): void {
    const payloadBytes = frame.payload.reduce((sum, piece) => sum + piece.length, 0);
    assert(payloadBytes <= limits.payloadBytesMax, "a payload has at most 4 MiB");
    const outgoing = { frame, payloadBytes, onSent };
    if (this.#waiting.length === 0 && this.#trySend(outgoing)) return;
    this.#waiting.push(outgoing);
    this.waitingBytes += frame.head.length + payloadBytes;
  }

  #sendWaiting(): void {
    let count = 0;
    for (const outgoing of this.#waiting) {
      if (!this.#trySend(outgoing)) break;
      this.waitingBytes -= outgoing.frame.head.length + outgoing.payloadBytes;
      count++;
    }
    if (this.#waiting.splice(0, count).length > 0) this.#onMoved();
  }

  #trySend(outgoing: Outgoing): boolean {
    const { frame, payloadBytes, onSent } = outgoing;
    const costBytes = costOf(frame.head.length, payloadBytes);
    if (costBytes > this.#creditBytes) return false;
    this.#creditBytes -= costBytes;
    if ((isLarge(outgoing) && this.#beginOffer(frame)) || this.#staged.length > 0) {
      if (!this.#isInTransfer) this.#quietChecks = 0;
      this.#staged.push(outgoing);
      this.waitingBytes += frame.head.length + payloadBytes;
    } else this.#outlet.send(frame, onSent);
    return true;
  }

  get #isInTransfer(): boolean {
    return this.#staged.length + this.#offered.length > 0;
  }

  /** False: no lane is ready, so no frame is staged. */
  #beginOffer({ payload, isVerified }: Frame): boolean {
    try {
      if (this.#lane === null && this.#terms.clock.monotonicMs() >= this.#retryAtMs) this.#openLane();
      if (this.#lane?.isReady !== true) return false;
      this.#lane.endpoint.offer(payload, this.#terms.provider === "shm", isVerified);
      return true;
    } catch (reason) {
      this.#closeLane(reasonText(reason));
      return false;
    }
  }

  #takeNews(lane: Lane): void {
    const { offers, hasTurnEnded } = lane.endpoint.takeNews();
    if (lane.isReady) this.#sendStaged(offers);
    else if (offers.length > 0) {
      this.#isProbeSent = true;
      this.#outlet.control("probe", 0, offers[0]);
    }
    if (hasTurnEnded) this.#outlet.control("turnBack");
  }

  /** Sends frames up to the first one whose offer has not come. Without a lane none needs one. */
  #sendStaged(offers: readonly Uint8Array[]): void {
    let [count, offerCount] = [0, 0];
    for (const outgoing of this.#staged) {
      const { frame, payloadBytes, onSent } = outgoing;
      if (this.#lane !== null && isLarge(outgoing)) {
        if (offerCount === offers.length) break;
        this.#offered.push(outgoing);
        this.#outlet.control("offer", payloadBytes, offers[offerCount++]);
        // A peer can report the payload as taken while its head still waits, so this is a copy.
        this.#outlet.send({ head: Buffer.from(frame.head), payload: [] });
      } else this.#outlet.send(frame, onSent);
      this.waitingBytes -= frame.head.length + payloadBytes;
      count++;
    }
    if (this.#staged.splice(0, count).length > 0) this.#onMoved();
  }

  #openLane(): void {
    const key = new Uint8Array(this.#terms.isEncrypted ? keyBytes : 0);
    this.#terms.random.bytes(key);
    const onNews = (): void => this.#withLane((lane) => this.#takeNews(lane));
    this.#lane = new Lane(this.#terms, { number: ++this.#laneCount, isSource: true, key }, onNews);
    this.#isProbeSent = false;
    this.#outlet.control("open", this.#lane.number, Buffer.concat([key, this.#lane.endpoint.address]));
    this.#quietChecks = 0;
    this.#planCheck();
  }

  #withLane(work: (lane: Lane) => unknown): void {
    try {
      if (this.#lane !== null) work(this.#lane);
    } catch (reason) {
      this.#closeLane(reasonText(reason));
    }
  }

  #planCheck(): void {
    this.#cancelCheck = this.#terms.clock.after(checkEveryMs, () => {
      const state = this.#lane?.isReady !== true ? "opening" : this.#isInTransfer ? "stalled" : "idle";
      if (++this.#quietChecks < checksMax[state]) return this.#planCheck();
      this.#closeLane({ opening: "the test read did not arrive", stalled: "the receiver took no payload for 1 s", idle: null }[state]);
    });
  }

  #closeLane(problem: string | null): void {
    const { clock, logger, marker, provider, stream } = this.#terms;
    this.#cancelCheck();
    this.#lane?.close();
    this.#lane = null;
    this.#outlet.control("closed", 0, Buffer.from(problem ?? ""));
    for (const { frame, onSent } of this.#offered.splice(0))
      this.#outlet.send({ head: encodeControl(marker, "resent", this.#oldestOffer++), payload: frame.payload }, onSent);
    this.#sendStaged([]);
    if (problem === null) return;
    if (this.problem === null)
      logger.warn("payloads use TCP until the fabric works again", { peer: stream.peer, provider, reason: problem });
    this.problem = problem;
    if (clock.monotonicMs() > this.#retryAtMs + retryMsMax) this.#retries.reset();
    this.#retryAtMs = clock.monotonicMs() + this.#retries.next();
  }

  onControl(control: Control): void {
    if (control.kind === "credit") this.#creditBytes += control.number;
    else if (control.kind === "taken") this.#taken(control.number);
    else if (control.number === this.#lane?.number) this.#withLane((lane) => this.#onLaneControl(lane, control));
    this.#sendWaiting();
  }

  #onLaneControl(lane: Lane, { kind, body }: Control): void {
    if (kind === "failed") {
      this.#closeLane(body.toString().slice(0, limits.reasonLengthMax));
    } else if (kind === "turn") {
      lane.endpoint.takeTurn();
    } else if (kind === "accept" && !lane.isReady) {
      lane.connect(body);
      lane.endpoint.offer([Buffer.alloc(probeBytes, "probe")], false);
    } else if (kind === "ready" && !lane.isReady && this.#isProbeSent) {
      lane.endpoint.retire(1);
      lane.isReady = true;
      const { logger, provider, stream } = this.#terms;
      if (lane.number === 1 || this.problem !== null) logger.info("payloads use the fabric", { peer: stream.peer, provider });
      this.problem = null;
    }
  }

  #taken(count: number): void {
    const taken = this.#offered.splice(0, count - this.#oldestOffer);
    this.#oldestOffer += taken.length;
    this.#lane?.endpoint.retire(taken.length);
    for (const { payloadBytes } of taken) {
      this.#quietChecks = 0;
      this.fabricBytes += payloadBytes;
    }
    for (const { onSent } of taken) onSent?.();
  }

  /** The stream has closed. */
  close(): void {
    this.#cancelCheck();
    this.#lane?.close();
    this.#lane = null;
    this.waitingBytes = 0;
    for (const { onSent } of [...this.#offered.splice(0), ...this.#staged.splice(0), ...this.#waiting.splice(0)]) onSent?.();
  }
}
