/**
 * Connections between simulated processes: ordered frames with a delay, which break in the middle
 * of a message.
 *
 * A connection that breaks loses what is under way but for a first part of it, and its ends hear of
 * that at different times: until then one may still send to nobody, while the other has come back
 * on a new connection. What one life of a process opened never reaches the next one.
 */
import { CfsError, stretchOf } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Connection, Frame, PeerIdentity, ReceivedFrame, StreamService } from "@cfs/rpc";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";

const noBytes = new Uint8Array(0);
const now = Promise.resolve();

/** A microtask without the async resource of `queueMicrotask`. */
function soon(work: () => void): void {
  // oxlint-disable-next-line typescript/no-floating-promises -- A defect must stay uncaught.
  now.then(work);
}
const delayMinUs = 30;
const keepAliveUs = 10e6;
const connectTimeoutUs = 1_000_000;
/** A side that closes waits so long for the other one's consent. */
const closeTimeoutUs = 2_000_000;

/** Changes the frames of a message before they leave: for planted bugs. */
export type Reorder = (frames: readonly ReceivedFrame[]) => readonly ReceivedFrame[];

interface Listening {
  readonly process: SimProcess;
  readonly life: number;
  readonly accept: (connection: Connection, service: StreamService) => void;
}

export class SimWires {
  /** Mean µs of one way, beside what each way takes. */
  delayMeanUs = 200;
  /** The process whose frames are being handled; 0: none. */
  sender = 0;
  readonly sim: Simulation;
  /** Of what clients send. */
  readonly reorder: Reorder | null;
  /** The certificates of the processes that show one. */
  readonly identities: Map<number, PeerIdentity> = new Map();
  /** Of the processes whose time to connect follows their load. */
  readonly clocks: Map<number, Clock> = new Map();
  readonly #random: SimRandom;
  readonly #open: Set<SimEnd> = new Set();
  readonly #listening: Map<number, Listening> = new Map();
  /** Whether nothing gets from one process to the other. */
  areApart: (one: number, other: number) => boolean = () => false;
  /** A message with more bytes stops its connection, until the keep-alive ends that. */
  bytesMax: ((from: number, to: number) => number) | null = null;
  /** Is notified of each message that leaves. */
  onMessage: (from: number, to: number, frames: readonly ReceivedFrame[], service: StreamService) => void = () => undefined;
  /** Is notified of each attempt to connect, and of each orderly close. */
  onHandshake: (step: "connect" | "close", service: StreamService) => void = () => undefined;

  constructor(sim: Simulation, random: SimRandom, reorder: Reorder | null) {
    this.sim = sim;
    this.#random = random;
    this.reorder = reorder;
  }

  delayUs(): number {
    return delayMinUs + this.#random.exponential(this.delayMeanUs);
  }

  /** From now on connections come to this life of the process. */
  listen(process: SimProcess, accept: Listening["accept"]): void {
    this.#listening.set(process.id, { process, life: process.life, accept });
  }

  connect(client: SimProcess, server: number, service: StreamService, signal?: AbortSignal): Promise<Connection> {
    const { life } = client;
    this.onHandshake("connect", service);
    return new Promise((resolve, reject) => {
      const answer = (run: () => void): void => void this.sim.queue.schedule(this.delayUs(), () => client.arriveIn(life, run));
      const endUs = this.sim.nowUs + connectTimeoutUs * stretchOf(this.clocks.get(client.id) ?? {});
      const knock = (): void => {
        const listening = this.#listening.get(server) ?? null;
        const isApart = this.areApart(client.id, server);
        if (isApart || (listening?.process.state === "paused" && this.#listening.size > 1)) {
          const giveUp = (): void => answer(() => reject(new CfsError("UNREACHABLE", "nobody answers")));
          const timeout = this.sim.queue.schedule(Math.max(0, Math.ceil(endUs - this.sim.nowUs)), giveUp);
          if (isApart) return;
          return listening?.process.arrive(() => {
            if (this.sim.nowUs >= endUs) return;
            this.sim.queue.cancel(timeout);
            knock();
          });
        }
        if (listening === null || listening.process.state === "down" || listening.process.life !== listening.life)
          return answer(() => reject(new CfsError("UNREACHABLE", "nobody listens there")));
        if (client.life !== life || client.state === "down") return;
        const [own, other] = SimEnd.pair(this, client, listening.process, service);
        this.#open.add(own);
        listening.process.arriveIn(listening.life, () => listening.accept(other, service));
        answer(() => {
          if (signal?.aborted === true) reject(new CfsError("INTERRUPTED", "nobody wants the connection any more"));
          else resolve(own);
        });
      };
      this.sim.queue.schedule(this.delayUs(), knock);
    });
  }

  /** Breaks the connections of a process, or one in two of all. */
  break(of: SimProcess | null): void {
    for (const end of [...this.#open])
      if (of === null ? this.#random.chance(0.5) : end.joins(of)) this.#cut(end, this.#random.pick([1_000, 200_000, 2_000_000]));
  }

  /** Connections between processes that are apart go silent, and break later. */
  partition(areApart: SimWires["areApart"]): void {
    this.areApart = areApart;
    for (const end of [...this.#open]) if (areApart(...end.ids)) this.#cut(end, 3_000_000);
  }

  /** The process has ended: whoever was connected to it hears that soon. */
  died(process: SimProcess): void {
    for (const end of [...this.#open]) if (end.joins(process)) this.#cut(end, 1_000);
  }

  #cut(end: SimEnd, noticeMeanUs: number): void {
    this.#open.delete(end);
    end.cut(this.#random, noticeMeanUs);
  }

  closed(end: SimEnd): void {
    this.#open.delete(end);
  }
}

interface Message {
  readonly frames: readonly ReceivedFrame[];
  /** So many arrive, though the connection broke meanwhile. */
  keptCount: number;
}

class SimEnd implements Connection {
  readonly peer: string;
  queuedBytes = 0;
  readonly #wires: SimWires;
  readonly #process: SimProcess;
  readonly #life: number;
  readonly #isClient: boolean;
  readonly #service: StreamService;
  #other: SimEnd = this;
  #state: "open" | "closing" | "closed" = "open";
  #isCut = false;
  #reason: CfsError | null = null;
  #outgoing: { readonly frame: ReceivedFrame; readonly onSent: (() => void) | null }[] = [];
  /** What has not arrived, oldest first. */
  readonly #underWay: Message[] = [];
  /** Nothing arrives at the other end before this. */
  #arrivesAtUs = 0;
  /** What arrived while nobody reads. */
  #waiting: (readonly ReceivedFrame[])[] = [];
  #isPaused = false;
  #onFrames: ((frames: readonly ReceivedFrame[]) => void) | null = null;
  #onClosed: ((reason: CfsError | null) => void) | null = null;
  readonly #whenClosed: PromiseWithResolvers<void> = Promise.withResolvers<void>();

  private constructor(wires: SimWires, process: SimProcess, isClient: boolean, service: StreamService) {
    this.#service = service;
    this.#wires = wires;
    this.#process = process;
    this.#life = process.life;
    this.#isClient = isClient;
    this.peer = isClient ? "server" : "mount";
  }

  static pair(wires: SimWires, client: SimProcess, server: SimProcess, service: StreamService): readonly [SimEnd, SimEnd] {
    const own = new SimEnd(wires, client, service === "Session", service);
    const other = new SimEnd(wires, server, false, service);
    own.#other = other;
    other.#other = own;
    return [own, other];
  }

  get identity(): PeerIdentity | null {
    return this.#wires.identities.get(this.#other.#process.id) ?? null;
  }

  get ids(): readonly [number, number] {
    return [this.#process.id, this.#other.#process.id];
  }

  joins(process: SimProcess): boolean {
    return this.#process === process || this.#other.#process === process;
  }

  get onFrames(): (frames: readonly ReceivedFrame[]) => void {
    return this.#onFrames ?? (() => undefined);
  }

  set onFrames(handler: (frames: readonly ReceivedFrame[]) => void) {
    this.#onFrames = handler;
    this.resume();
  }

  get onClosed(): (reason: CfsError | null) => void {
    return this.#onClosed ?? (() => undefined);
  }

  set onClosed(handler: (reason: CfsError | null) => void) {
    const isLate = this.#state === "closed" && this.#onClosed === null;
    this.#onClosed = handler;
    if (isLate) this.#process.after(0, () => handler(this.#reason));
  }

  send({ head, payload }: Frame, onSent?: () => void): void {
    if (this.#state !== "open") throw new CfsError("UNREACHABLE", `the connection to ${this.peer} is closed`);
    const frame = { head: Buffer.from(head), payload: payload.length === 0 ? noBytes : Buffer.concat(payload) };
    // Everything of one turn leaves together.
    if (this.#outgoing.length === 0) soon(() => this.flush());
    this.#outgoing.push({ frame, onSent: onSent ?? null });
    this.queuedBytes += frame.head.length + frame.payload.length;
  }

  flush(): void {
    if (this.#outgoing.length === 0) return;
    const parcels = this.#outgoing;
    this.#outgoing = [];
    this.queuedBytes = 0;
    for (const { onSent } of parcels) if (onSent !== null) soon(onSent);
    const frames = parcels.map(({ frame }) => frame);
    this.#wires.onMessage(this.#process.id, this.#other.#process.id, frames, this.#service);
    this.#carry(this.#isClient ? (this.#wires.reorder?.(frames) ?? frames) : frames);
  }

  /** An empty message says that this end closes. */
  #carry(frames: readonly ReceivedFrame[]): void {
    if (this.#isCut) return;
    const { queue } = this.#wires.sim;
    const other = this.#other;
    const bytesMax = this.#wires.bytesMax?.(...this.ids);
    if (bytesMax !== undefined && frames.reduce((sum, { head, payload }) => sum + head.length + payload.length, 0) > bytesMax) {
      for (const end of [this, other]) end.#lose(new CfsError("TIMED_OUT", "a keep-alive ping got no answer"), keepAliveUs);
      return;
    }
    const message = { frames, keptCount: frames.length };
    this.#arrivesAtUs = Math.max(this.#arrivesAtUs, queue.nowUs + this.#wires.delayUs());
    this.#underWay.push(message);
    queue.schedule(this.#arrivesAtUs - queue.nowUs, () => {
      this.#underWay.shift();
      const kept = message.keptCount === frames.length ? frames : frames.slice(0, message.keptCount);
      if (frames.length === 0 && !this.#isCut) other.#process.arriveIn(other.#life, () => other.#peerCloses());
      else if (kept.length > 0) other.#process.arriveIn(other.#life, () => other.#take(kept));
    });
  }

  #take(frames: readonly ReceivedFrame[]): void {
    if (this.#state !== "open") return;
    if (this.#isPaused || this.#onFrames === null) return void this.#waiting.push(frames);
    this.#wires.sender = this.#other.#process.id;
    this.#onFrames(frames);
    this.#wires.sender = 0;
  }

  #peerCloses(): void {
    const other = this.#other;
    this.#end(null);
    this.#wires.sim.queue.schedule(this.#wires.delayUs(), () => other.#process.arriveIn(other.#life, () => other.#end(null)));
  }

  drained(): Promise<void> {
    return Promise.resolve();
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#waiting.length === 0) return;
    this.#process.after(0, () => {
      for (const frames of this.#waiting.splice(0)) this.#take(frames);
    });
  }

  close(): Promise<void> {
    if (this.#state !== "open") return this.#whenClosed.promise;
    this.flush();
    this.#state = "closing";
    this.#wires.onHandshake("close", this.#service);
    this.#carry([]);
    this.#process.after(closeTimeoutUs, () => {
      if (this.#state === "closed") return;
      this.#lose(new CfsError("UNREACHABLE", "the connection was closed without consent"), 0);
      this.#end(null);
    });
    return this.#whenClosed.promise;
  }

  /** Both ways break; each end hears of it after a time of its own. */
  cut(random: SimRandom, noticeMeanUs: number): void {
    for (const end of [this, this.#other]) {
      const [first, ...rest] = end.#underWay;
      if (first !== undefined) first.keptCount = random.below(first.frames.length + 1);
      for (const message of rest) message.keptCount = 0;
    }
    const reason = new CfsError("UNREACHABLE", "the connection broke");
    this.#lose(reason, random.exponential(noticeMeanUs));
    this.#other.#lose(reason, random.exponential(noticeMeanUs));
  }

  #lose(reason: CfsError, afterUs: number): void {
    const other = this.#other;
    this.#isCut = true;
    other.#isCut = true;
    // What still arrives comes first.
    const leftUs = Math.max(0, other.#arrivesAtUs - this.#wires.sim.nowUs);
    this.#wires.sim.queue.schedule(leftUs + afterUs, () => this.#process.arriveIn(this.#life, () => this.#end(reason)));
  }

  #end(reason: CfsError | null): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#reason = reason;
    this.#wires.closed(this);
    for (const { onSent } of this.#outgoing.splice(0)) onSent?.();
    this.queuedBytes = 0;
    this.#onClosed?.(reason);
    this.#whenClosed.resolve();
  }
}
