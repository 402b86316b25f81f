/**
 * The connection of a mount, whose messages reach the session when the scheduler lets them. To the
 * session a limit looks like a slow network, so it needs no rule for it.
 *
 * Invariants: messages keep their order, except pings and reports of load, which never wait. What
 * lies before the answer to a recall is urgent. A limited mount gets no read plan, because nobody
 * could count what it reads with the tickets.
 */
import { CfsError, Fifo } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import type { Connection, Frame, PayloadPool, PeerIdentity, ReceivedFrame } from "@cfs/rpc";
import { packedBytesOf } from "../format/allotment-format.ts";
import { encodePlan } from "../format/plan-format.ts";
import { decodeServerMessage, encodeServerMessage, sessionVersionWithBacklog } from "../format/server-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import { decodeClientMessage, encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage, Request } from "../format/session-format.ts";
import { backlogOf, isNear, noBacklog, oldMountBacklog } from "./backlog.ts";
import { costOf, isAnswer, isUnlock } from "./frame-cost.ts";
import type { Cost } from "./rate-account.ts";
import type { Flow, RateScheduler } from "./rate-scheduler.ts";

export interface PacedConnectionParts {
  readonly scheduler: RateScheduler;
  /** The keys of the rules that count for a mount, the widest first. */
  readonly keysOf: (identity: PeerIdentity | null, host: string) => readonly string[];
  readonly sharing: Readonly<Record<"leases" | "rangeLeases" | "delegations" | "locks", { isWaitedFor(clientId: ClientId): boolean }>>;
  /** Calls `hurry` of this mount's connections on the other nodes. */
  readonly hurryElsewhere: (clientId: ClientId) => void;
  readonly onHello: (clientId: ClientId, connection: PacedConnection) => void;
  readonly onEnded: (clientId: ClientId, connection: PacedConnection) => void;
  readonly pool: Pick<PayloadPool, "release">;
  readonly clock: Pick<Clock, "after" | "monotonicMs">;
}

/** The connection is paused while more waits. All mounts share the memory of payloads. */
const heldBytesMax = 8 << 20;
const frameBytes = 1024;
/** While the connection is paused, the session hears so often that the mount is not silent. */
const aliveMs = 200;
/** Most answers come in this time. Others wait in the mount, for its commands on other nodes. */
const liftMs = 20;
/** For so long a flush, a stop or a new epoch waits for a mount. */
const awaitedMs = 5_000;
/** A summons comes again within this time while a shard waits for the claim. */
const summonedMs = 300;
/** What a mount has under way at most. */
const paidBytesMax = 64 << 20;

function decoded(head: Uint8Array): ClientMessage | null {
  try {
    return decodeClientMessage(head);
  } catch {
    // The session reports it.
    return null;
  }
}

export class PacedConnection implements Connection {
  readonly #parts: PacedConnectionParts;
  readonly #inner: Connection;
  #onFrames: Connection["onFrames"] = () => undefined;
  /** Null before the hello, and after the end. */
  #mount: { readonly clientId: ClientId; readonly version: number; readonly flow: Flow } | null = null;
  #isWelcomed = false;
  #isEnded = false;
  readonly #held: Fifo<ReceivedFrame> = new Fifo();
  #heldBytes = 0;
  /** Frames that begin while a message is received reach the session together. */
  #batch: ReceivedFrame[] | null = null;
  /** What is under way, with the end of its job. */
  readonly #commands: Fifo<{ readonly seq: number; readonly done: () => void }> = new Fifo();
  readonly #requests = new Map<number, () => void>();
  /** The session ignores commands up to this one. */
  #lastSeq = 0;
  /** Allotments have paid for so many bytes that no write has used yet. */
  #paidBytes = 0;
  /** Answers that the mount owes. Up to `#awaitedUntilMs` somebody surely waits for them. */
  #owedCount = 0;
  #awaitedUntilMs: number = Number.NEGATIVE_INFINITY;
  #cancelLift: (() => void) | null = null;
  #cancelAlive: (() => void) | null = null;
  #isPausedBySession = false;
  #toldBacklog: Cost = noBacklog;

  constructor(parts: PacedConnectionParts, inner: Connection) {
    this.#parts = parts;
    this.#inner = inner;
  }

  get peer(): string {
    return this.#inner.peer;
  }

  get identity(): PeerIdentity | null {
    return this.#inner.identity;
  }

  get queuedBytes(): number {
    return this.#inner.queuedBytes;
  }

  get onFrames(): Connection["onFrames"] {
    return this.#onFrames;
  }

  set onFrames(handler: Connection["onFrames"]) {
    this.#onFrames = handler;
    this.#inner.onFrames = (frames) => this.#receive(frames);
  }

  get onClosed(): Connection["onClosed"] {
    return this.#inner.onClosed;
  }

  set onClosed(handler: Connection["onClosed"]) {
    this.#inner.onClosed = (reason) => {
      this.#end();
      handler(reason);
    };
  }

  #receive(frames: readonly ReceivedFrame[]): void {
    if (this.#isEnded || (this.#mount !== null && !this.#parts.scheduler.isOn && this.#held.length === 0)) return this.#onFrames(frames);
    const batch: ReceivedFrame[] = (this.#batch = []);
    for (const frame of frames) if (!this.#takes(frame)) batch.push(frame);
    this.#batch = null;
    // Also an empty one: the session must know that the mount is alive.
    this.#onFrames(batch);
    if (this.#heldBytes <= heldBytesMax || this.#cancelAlive !== null) return;
    this.#inner.pause();
    this.#keepAlive();
  }

  /** False for a frame that passes. */
  #takes({ head, payload }: ReceivedFrame): boolean {
    // The head is borrowed.
    const frame = { head: Buffer.from(head), payload };
    const message = decoded(frame.head);
    if (message?.type === "hello" && this.#mount === null) this.#greet(message);
    if (this.#mount === null || message === null || message.type === "hello" || message.type === "ping" || message.type === "load")
      return false;
    if (message.type === "version" || message.type === "died" || message.type === "cache" || message.type === "front") return false;
    const { scheduler, sharing } = this.#parts;
    const { flow, clientId } = this.#mount;
    // The writes of a segment must wait and pay as others do. So the mount sends them apart.
    if (message.type === "request" && message.request.kind === "store" && message.request.joined !== undefined)
      frame.head = Buffer.from(encodeClientMessage({ ...message, request: { ...message.request, joined: undefined } }));
    this.#held.push(frame);
    this.#heldBytes += payload.length + frame.head.length + frameBytes;
    const cost = costOf(message, payload.length);
    const bytes = cost.bytes + this.#unpaidBytes(message, cost.bytes);
    scheduler.add(flow, { ...cost, bytes, begin: (done) => this.#begin(message, flow, cost.loadBytes > 0 ? done : null) });
    const isOwed = this.#owedCount > 0 && isAnswer(message);
    if (isOwed) this.#owedCount--;
    if (this.#held.length === 0) return true;
    if (isOwed || (isAnswer(message) ? this.#isRecalled(clientId) : isUnlock(message) && sharing.locks.isWaitedFor(clientId)))
      scheduler.hurry(flow);
    return true;
  }

  #isRecalled(clientId: ClientId): boolean {
    const { leases, rangeLeases, delegations } = this.#parts.sharing;
    return leases.isWaitedFor(clientId) || rangeLeases.isWaitedFor(clientId) || delegations.isWaitedFor(clientId);
  }

  #greet({ clientId, version, host, isReturning }: ClientMessage & { readonly type: "hello" }): void {
    const { scheduler, keysOf, onHello } = this.#parts;
    const flow = scheduler.open(keysOf(this.identity, host));
    flow.backlog = oldMountBacklog;
    this.#mount = { clientId, version, flow };
    onHello(clientId, this);
    // In a new epoch all mounts wait for its claim, which comes behind its commands.
    if (isReturning && scheduler.isOn) this.#owe(awaitedMs);
  }

  #unpaidBytes(message: ClientMessage, costBytes: number): number {
    if (message.type === "request" && message.request.kind === "allot")
      this.#paidBytes = Math.min(paidBytesMax, this.#paidBytes + costBytes);
    if (message.type !== "packed") return 0;
    const bytes = packedBytesOf(message.members);
    const paidBytes = Math.min(bytes, this.#paidBytes);
    this.#paidBytes -= paidBytes;
    return Math.min(bytes - paidBytes, paidBytesMax);
  }

  #begin(message: ClientMessage, flow: Flow, done: (() => void) | null): void {
    const frame = this.#held.shift() as ReceivedFrame;
    this.#heldBytes -= frame.payload.length + frame.head.length + frameBytes;
    if (done !== null) this.#await(message, done);
    if (message.type === "request" && isPlan(message.request) && frame.payload.length === 0 && !this.mayPlan)
      this.#tell({ type: "reply", id: message.id, errno: 0, leases: [], body: encodePlan([]) });
    else if (this.#batch !== null) this.#batch.push(frame);
    else this.#onFrames([frame]);
    if (this.#cancelAlive === null || this.#heldBytes > heldBytesMax / 2) return;
    this.#cancelAlive();
    this.#cancelAlive = null;
    // Later, because it may deliver frames at once.
    queueMicrotask(() => this.#resumeIfFree());
  }

  get mayPlan(): boolean {
    const flow = this.#mount?.flow;
    return flow !== undefined && !flow.isLimited && !this.#parts.scheduler.isOutweighed(flow);
  }

  #await(message: ClientMessage, done: () => void): void {
    if (message.type === "request") {
      this.#requests.get(message.id)?.();
      this.#requests.set(message.id, done);
      return;
    }
    const seq = message.type === "packed" ? (message.members.at(-1)?.seq ?? 0) : message.type === "command" ? message.seq : 0;
    if (seq <= this.#lastSeq) return done();
    this.#lastSeq = seq;
    this.#commands.push({ seq, done });
  }

  send(frame: Frame, onSent?: () => void): void {
    this.#inner.send(frame, onSent);
    const isWatching = this.#parts.scheduler.isOn || this.#commands.length + this.#requests.size > 0;
    if (this.#mount !== null && (isWatching || !this.#isWelcomed)) this.#sent(decodeServerMessage(frame.head), this.#mount.flow);
  }

  #sent(message: ServerMessage, flow: Flow): void {
    const { type } = message;
    if (type === "reply") {
      this.#requests.get(message.id)?.();
      this.#requests.delete(message.id);
    } else if (type === "progress") {
      while ((this.#commands.first?.seq ?? Number.POSITIVE_INFINITY) <= message.durableSeq) this.#commands.shift()?.done();
    } else if (type === "welcome") {
      [this.#isWelcomed, this.#lastSeq] = [true, message.seq];
      flow.onNews = () => this.#tellBacklog(flow);
      flow.onNews();
    } else if (type === "recallDelegation" || (type === "recall" && message.lease.kind !== "unused")) this.#owe(0);
    else if (type === "flush" || type === "leaving") this.#owe(awaitedMs);
    else if (type === "summon") this.#owe(summonedMs);
  }

  #tellBacklog(flow: Flow): void {
    const backlog = backlogOf(flow.accounts);
    if ((this.#mount?.version ?? 0) < sessionVersionWithBacklog || isNear(backlog, this.#toldBacklog)) return;
    this.#toldBacklog = flow.backlog = backlog;
    this.#tell({ type: "backlog", ...backlog });
  }

  #tell(message: ServerMessage): void {
    try {
      this.#inner.send({ head: encodeServerMessage(message), payload: [] });
    } catch (reason) {
      // The mount does not read, or is going. It asks again on its next connection.
      if (!(reason instanceof CfsError)) throw reason;
      this.#inner.close().catch(() => this.#end());
    }
  }

  #owe(surelyAwaitedMs: number): void {
    const { clock } = this.#parts;
    this.#owedCount++;
    this.#awaitedUntilMs = Math.max(this.#awaitedUntilMs, clock.monotonicMs() + surelyAwaitedMs);
    this.#cancelLift ??= clock.after(liftMs, () => this.#lift());
  }

  /** The answer has not come. It may wait in the mount or in the socket, behind commands. */
  #lift(): void {
    const { clock, hurryElsewhere } = this.#parts;
    this.#cancelLift = null;
    if (this.#mount === null || this.#owedCount === 0) return;
    const { clientId, flow } = this.#mount;
    if (!flow.isLimited || (clock.monotonicMs() >= this.#awaitedUntilMs && !this.#isRecalled(clientId))) {
      this.#owedCount = 0;
      return;
    }
    this.#cancelLift = clock.after(liftMs, () => this.#lift());
    hurryElsewhere(clientId);
    this.hurry();
  }

  /** Somebody waits for what has arrived so far. */
  hurry(): void {
    if (this.#mount !== null) this.#parts.scheduler.hurry(this.#mount.flow);
  }

  #keepAlive(): void {
    this.#cancelAlive = this.#parts.clock.after(aliveMs, () => {
      this.#keepAlive();
      this.#onFrames([]);
    });
  }

  pause(): void {
    this.#isPausedBySession = true;
    this.#inner.pause();
  }

  resume(): void {
    this.#isPausedBySession = false;
    this.#resumeIfFree();
  }

  #resumeIfFree(): void {
    if (!this.#isPausedBySession && this.#cancelAlive === null) this.#inner.resume();
  }

  flush(): void {
    this.#inner.flush();
  }

  drained(): Promise<void> {
    return this.#inner.drained();
  }

  close(): Promise<void> {
    const wasPaused = this.#cancelAlive !== null;
    this.#end();
    if (wasPaused) this.#resumeIfFree();
    return this.#inner.close();
  }

  /** What waits is lost as on a broken network: the mount sends it again. */
  #end(): void {
    const { scheduler, pool, onEnded } = this.#parts;
    const mount = this.#mount;
    [this.#mount, this.#isEnded] = [null, true];
    if (mount === null) return;
    scheduler.end(mount.flow);
    onEnded(mount.clientId, this);
    this.#cancelLift?.();
    this.#cancelAlive?.();
    [this.#cancelAlive, this.#heldBytes] = [null, 0];
    for (const { payload } of this.#held.takeAll()) if (payload.length > 0) pool.release(payload);
    for (const done of [...this.#commands.takeAll().map((command) => command.done), ...this.#requests.values()]) done();
    this.#requests.clear();
  }
}

function isPlan(request: Request): boolean {
  return (request.kind === "view" ? request.request : request).kind === "plan";
}
