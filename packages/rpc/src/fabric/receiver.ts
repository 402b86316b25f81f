/**
 * The receiving half of a fabric connection. It fetches offered payloads into the pool, and
 * delivers all frames in order.
 *
 * shm guards its queues with spin locks, which a killed or stopped process never releases. So only
 * one end of a lane calls the provider at a time. That is the reader, until it passes its turn.
 * Invariants: the credit bounds what waits here. While the owner is paused, complete payloads wait
 * outside the pool, because the owner may wait for that pool.
 */
import { CfsError } from "@cfs/core";
import { limits } from "../limits.ts";
import type { ReceivedFrame } from "../transport.ts";
import { costOf, keyBytes, probeBytes } from "./control-format.ts";
import type { Control } from "./control-format.ts";
import { Lane, reasonText } from "./lane.ts";
import type { Outlet, Terms } from "./lane.ts";

interface Incoming {
  head: Uint8Array;
  payload: Uint8Array;
  readonly payloadBytes: number;
  /** It is null when the payload is complete. */
  offer: Uint8Array | null;
}

const nothing: Uint8Array = new Uint8Array(0);
/**
 * Over shm, the wake-up for a report costs as much as the transfer. So a report waits for the next
 * frame to the sender. The bytes leave room for a fragment in the budget of a mount on a node.
 */
const unreportedBytesMax = 1_400 << 10;
const reportWaitMs = 20;

function mustBe(isSo: boolean, problem: string): asserts isSo {
  if (!isSo) throw new CfsError("CORRUPT", problem);
}

export class Receiver {
  /** It is null while the owner takes no frames. */
  deliver: ((frames: readonly ReceivedFrame[]) => void) | null = null;
  fabricBytes = 0;
  /** Why the last lane has failed. It is null again when a new one is ready. */
  problem: string | null = null;
  readonly #terms: Terms;
  readonly #outlet: Outlet;
  readonly #onEnd: () => void;
  readonly #held: Incoming[] = [];
  /** Those of `#held` that lack their payload. The lane fetches the first ones. */
  readonly #missing: Incoming[] = [];
  /** Those of `#held` that have memory of the pool. */
  readonly #pooled: Set<Incoming> = new Set();
  /** So many at the end of `#held` have a borrowed head. */
  #borrowedCount = 0;
  /** An offer waits for the frame with its head. */
  #announced: Incoming | null = null;
  #takenCount = 0;
  #unreportedBytes = 0;
  #cancelReport: (() => void) | null = null;
  #spentBytes = 0;
  #deliveredBytes = 0;
  #lane: Lane | null = null;
  #isAdvancing = false;
  #hasPeerEnded = false;

  /** `onEnd` is called when the peer has ended, and all its frames are delivered. */
  constructor(terms: Terms, outlet: Outlet, onEnd: () => void) {
    this.#terms = terms;
    this.#outlet = outlet;
    this.#onEnd = onEnd;
  }

  /** Takes a frame for the owner. If it throws, the payload stays with the caller. */
  onFrame({ head, payload }: ReceivedFrame): void {
    mustBe(this.#announced === null || payload.length === 0, "a frame has an offer and a payload");
    const incoming = this.#announced ?? { head, payload, payloadBytes: payload.length, offer: null };
    this.#announced = null;
    this.#spentBytes += costOf(head.length, incoming.payloadBytes);
    mustBe(this.#spentBytes <= limits.streamWindowBytes, "the peer sends without credit");
    incoming.head = head;
    this.#held.push(incoming);
    this.#borrowedCount++;
    if (incoming.offer !== null) this.#missing.push(incoming);
    else if (payload.length > 0) this.#pooled.add(incoming);
  }

  /**
   * Returns false if the frame is for the sender. If it throws, the payload stays with the caller.
   */
  onControl({ kind, number, body }: Control, payload: Uint8Array): boolean {
    mustBe((kind === "resent") === payload.length > 0, "a control frame has a wrong payload");
    if (kind === "offer") {
      mustBe(number >= limits.offerBytesMin && number <= limits.payloadBytesMax, "an offer has a wrong length");
      this.#announced = { head: nothing, payload: nothing, payloadBytes: number, offer: Buffer.from(body) };
    } else if (kind === "open") this.#openLane(number, body);
    else if (kind === "probe") this.#probe(body);
    else if (kind === "turnBack") this.#lane?.endpoint.takeTurn();
    else if (kind === "closed") this.#closeLane(body.toString().slice(0, limits.reasonLengthMax) || null);
    else if (kind === "resent") this.#resent(number, payload);
    else if (kind === "end") this.#hasPeerEnded = true;
    else return false;
    return true;
  }

  #openLane(number: number, body: Buffer): void {
    const addressAt = this.#terms.isEncrypted ? keyBytes : 0;
    mustBe(this.#lane === null && this.#missing.length === 0 && body.length > addressAt, "a lane opens at a wrong time");
    try {
      this.#lane = new Lane(this.#terms, { number, isSource: false, key: body.subarray(0, addressAt) }, () => this.#takeNews());
      this.#lane.connect(body.subarray(addressAt));
      this.#outlet.control("accept", number, this.#lane.endpoint.address);
    } catch (reason) {
      this.#fail(number, reason);
    }
  }

  #probe(offer: Buffer): void {
    const lane = this.#lane;
    if (lane === null) return;
    mustBe(!lane.isReady && lane.endpoint.openCount === 0, "a lane has a second probe");
    this.#withLane(({ endpoint }) => endpoint.fetch(offer, new Uint8Array(probeBytes)));
  }

  #fail(number: number, reason: unknown): void {
    this.#closeLane(reasonText(reason));
    this.#outlet.control("failed", number, Buffer.from(reasonText(reason)));
  }

  #closeLane(problem: string | null): void {
    this.#lane?.close();
    this.#lane = null;
    this.problem = problem;
    for (const incoming of this.#missing) this.#release(incoming);
  }

  #release(incoming: Incoming): void {
    if (this.#pooled.delete(incoming)) this.#terms.pool.release(incoming.payload);
  }

  #resent(number: number, payload: Uint8Array): void {
    // The payload had arrived, but the sender did not know that yet.
    if (number < this.#takenCount) return this.#terms.pool.release(payload);
    const [incoming] = this.#missing;
    mustBe(this.#lane === null && number === this.#takenCount && incoming?.payloadBytes === payload.length, "nobody misses a payload");
    this.#missing.shift();
    this.#takenCount++;
    incoming.payload = payload;
    incoming.offer = null;
    this.#pooled.add(incoming);
  }

  /** Fetches and delivers what it can. It must follow each batch of frames. */
  advance(): void {
    if (this.#isAdvancing) return;
    this.#isAdvancing = true;
    try {
      this.#fetch();
      while (this.#deliverBatch()) this.#fetch();
    } finally {
      this.#isAdvancing = false;
    }
    this.#keepHeld();
    if (this.#hasPeerEnded && this.#held.length === 0) this.#onEnd();
  }

  #takeNews(): void {
    this.#withLane((lane) => {
      const { fetchedCount, hasTurnEnded } = lane.endpoint.takeNews();
      if (fetchedCount > 0) this.#fetched(lane, fetchedCount);
      if (hasTurnEnded) this.#outlet.control("turn", lane.number);
    });
    this.advance();
  }

  #withLane(work: (lane: Lane) => void): void {
    const lane = this.#lane;
    if (lane === null) return;
    try {
      work(lane);
    } catch (reason) {
      this.#fail(lane.number, reason);
    }
  }

  #fetch(): void {
    if (this.#missing.length > 0 && this.#lane?.isReady === true && this.deliver !== null)
      this.#withLane((lane) => this.#beginFetches(lane));
  }

  #beginFetches({ endpoint }: Lane): void {
    // The thread finds its next payload waiting. More would only take memory of the pool.
    let leftBytes: number = limits.payloadBytesMax;
    for (const incoming of this.#missing) {
      if (leftBytes < 0) break;
      leftBytes -= incoming.payloadBytes;
      if (this.#pooled.has(incoming)) continue;
      incoming.payload = this.#terms.pool.allocate(incoming.payloadBytes);
      this.#pooled.add(incoming);
      endpoint.fetch(incoming.offer ?? nothing, incoming.payload);
    }
  }

  #fetched(lane: Lane, count: number): void {
    if (!lane.isReady) {
      lane.isReady = true;
      this.problem = null;
      return this.#outlet.control("ready", lane.number);
    }
    for (const incoming of this.#missing.splice(0, count)) {
      incoming.offer = null;
      this.fabricBytes += incoming.payloadBytes;
      this.#unreportedBytes += incoming.payloadBytes;
    }
    this.#takenCount += count;
    if (this.#terms.provider !== "shm" || this.#unreportedBytes > unreportedBytesMax) this.reportTaken();
    else this.#cancelReport ??= this.#terms.clock.after(reportWaitMs, () => this.reportTaken());
  }

  /** Lets the sender release the payloads that are here. */
  reportTaken(): void {
    if (this.#unreportedBytes === 0) return;
    this.#unreportedBytes = 0;
    this.#cancelReport?.();
    this.#cancelReport = null;
    this.#outlet.control("taken", this.#takenCount);
  }

  #deliverBatch(): boolean {
    if (this.deliver === null) return false;
    let [count, costBytes] = [0, 0];
    for (const incoming of this.#held) {
      const { head, payload, offer } = incoming;
      if (offer !== null || costBytes >= limits.messageBytesTarget || count === limits.framesPerMessageMax) break;
      if (payload.length > 0 && !this.#pooled.delete(incoming)) {
        incoming.payload = this.#terms.pool.allocate(payload.length);
        incoming.payload.set(payload);
      }
      costBytes += costOf(head.length, payload.length);
      count++;
    }
    if (count === 0) return false;
    this.#deliveredBytes += costBytes;
    if (this.#deliveredBytes >= limits.queuedBytesLow) {
      this.#outlet.control("credit", this.#deliveredBytes);
      this.#spentBytes -= this.#deliveredBytes;
      this.#deliveredBytes = 0;
    }
    this.deliver(this.#held.splice(0, count));
    return true;
  }

  /** Copies what waiting frames must not keep: borrowed heads, and the pool during a pause. */
  #keepHeld(): void {
    if (this.#borrowedCount > 0) for (const incoming of this.#held.slice(-this.#borrowedCount)) incoming.head = Buffer.from(incoming.head);
    this.#borrowedCount = 0;
    if (this.deliver !== null) return;
    for (const incoming of this.#pooled) {
      if (incoming.offer !== null) continue;
      const copy = Buffer.from(incoming.payload);
      this.#release(incoming);
      incoming.payload = copy;
    }
  }

  /** The stream has closed. */
  close(): void {
    this.#cancelReport?.();
    this.#closeLane(this.problem);
    for (const incoming of this.#pooled) this.#release(incoming);
    this.#missing.length = 0;
    this.#held.length = 0;
  }
}
