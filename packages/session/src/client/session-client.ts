/**
 * The client's end of a session: implements the vfs's Remote on a hot-stream connection.
 *
 * Invariant: what was submitted is kept, bytes included, until the server says that it is durable;
 * after a reconnect everything that the server does not have is sent again in order, before
 * anything new. Requests that were not answered are sent again behind it. While the server is away,
 * calls wait and `state` says since when. When the server no longer knows the session, the listener
 * is told, everything that waits fails with STALE_HANDLE, and a new session under a new client id
 * begins: what was not durable is gone, the mount goes on.
 */
import { CfsError, ChurnMap, Periodic } from "@cfs/core";
import type { ClientId, ErrorCode, FileLock, GrantedLease, InodeNumber } from "@cfs/core";
import { decodeServerMessage, encodeClientMessage, sessionVersion } from "../format/session-format.ts";
import { LockTable } from "../locks/lock-table.ts";
import type { ClientCommand, Placement } from "@cfs/namespace";
import type { LockRequest } from "../locks/lock-table.ts";
import type { Request, ServerMessage } from "../format/session-format.ts";
import type { Connection, Frame, ReceivedFrame } from "@cfs/rpc";
import type { Remote, RemoteListener, VfsWait } from "@cfs/vfs";
import type { KeptChange } from "./kept-changes.ts";
import { OutgoingFrames } from "./outgoing-frames.ts";
import { servedElsewhere } from "./server-addresses.ts";
import type { SessionClientOptions, SessionClientParts, SessionState } from "./session-parts.ts";
import { SessionQueries } from "./session-queries.ts";
import type { Answer } from "./session-queries.ts";
import { UnsettledCommands } from "./unsettled-commands.ts";

interface Waiting {
  readonly request: Request;
  resolve(answer: Answer): void;
  reject(reason: unknown): void;
}

/** How often the server is asked for a sign of life, milliseconds. */
const pingMs = 1_000;
/** The server does not know this machine any more: to ask again would not change that. */
const finalCodes: ReadonlySet<ErrorCode> = new Set(["KEY_EXPIRED", "KEY_REVOKED", "KEY_REJECTED"]);
/**
 * Leases count for so long after a question that the server answered; it keeps them for half a
 * second longer.
 */
const leaseMs = 2_500;
const nothing: Uint8Array = new Uint8Array(0);
/** There is one session in the table of locks of a mount. */
const ownSession = "0".repeat(32) as ClientId;

function ownLock({ owner, ...lock }: FileLock): LockRequest {
  return { ...lock, owner: { session: ownSession, id: owner } };
}

function requestFrame(id: number, request: Request): Frame {
  return { head: encodeClientMessage({ type: "request", id, request }), payload: [] };
}

export class SessionClient extends SessionQueries implements Remote {
  listener: RemoteListener | null = null;
  /** As the server says when it welcomes this client. */
  placement: Placement = { shardCount: 1, isScattered: false };
  readonly #parts: SessionClientParts;
  readonly #options: SessionClientOptions;
  readonly #stop = new AbortController();
  #connection: Connection | null = null;
  /** True once welcome came: before that nothing but hello is sent. */
  #isWelcome = false;
  #state: SessionState;
  #clientId: ClientId;
  /** The server welcomed this client id before. */
  #isReturning = false;
  readonly #unsettled: UnsettledCommands;
  readonly #outgoing: OutgoingFrames;
  readonly #waiting = new ChurnMap<number, Waiting>();
  #nextRequest = 1;
  #durableSeq = 0;
  #availableBytes = 0;
  /** What this mount has locked, for a server that was started anew. */
  readonly #locks: LockTable = new LockTable();
  readonly #pings: Periodic;
  #welcomedMs = Number.NEGATIVE_INFINITY;
  /** Until when leases count, on the monotonic clock. */
  #leasedUntilMs = 0;
  #isExpired = false;
  /** Other servers can take over. */
  hasOthers = false;
  /**
   * Claims that the server has not answered. It takes back all leases that a claim does not name,
   * also those that were on their way here: until the answer what replies bring is void.
   */
  #openClaims = 0;
  #goodbye: (() => void) | null = null;
  /**
   * The server is about to stop: resolves when what others still hold back for this session has
   * been submitted.
   */
  onLeaving: () => Promise<void> = () => Promise.resolve();
  #reconnecting: Promise<void> | null = null;

  private constructor(parts: SessionClientParts, options: SessionClientOptions) {
    super(parts.give);
    this.#parts = parts;
    this.#options = options;
    this.#unsettled = new UnsettledCommands(parts.kept);
    this.#outgoing = new OutgoingFrames(parts);
    this.#pings = new Periodic(parts, { intervalMs: pingMs, failure: "asking the server for a sign of life failed" }, () => this.#ping());
    this.#clientId = this.#newClient();
    this.#state = { kind: "connecting", sinceMs: parts.clock.monotonicMs(), lastError: "" };
  }

  /**
   * Connects and is welcomed, or fails: nothing is retried before the first welcome. `left`: what a
   * client of the name that `newClientId` gives had on its way when its process ended. STALE_HANDLE
   * when the server has given that one up.
   */
  static async open(parts: SessionClientParts, options: SessionClientOptions, left: readonly KeptChange[] = []): Promise<SessionClient> {
    const client = new SessionClient(parts, options);
    if (left.length > 0) client.#goOnWith(left);
    await client.#connect();
    return client;
  }

  #goOnWith(left: readonly KeptChange[]): void {
    this.#isReturning = true;
    this.#durableSeq = (left[0] as KeptChange).seq - 1;
    for (const { seq, head, payload } of left) this.#unsettled.add({ seq, kept: null, frame: { head, payload }, release: null });
  }

  #newClient(): ClientId {
    const clientId = this.#parts.newClientId();
    const { server, mountpoint } = this.#options;
    this.#parts.kept?.begin({ clientId, server, mountpoint, sessionVersion });
    return clientId;
  }

  get state(): SessionState {
    return this.#state;
  }

  get clientId(): ClientId {
    return this.#clientId;
  }

  get clusterId(): string {
    return this.#clusterId;
  }
  #clusterId = "";

  get durableSeq(): number {
    return this.#durableSeq;
  }

  get availableBytes(): number {
    return this.#availableBytes;
  }

  /** Commands that are not yet durable. */
  get undurableCount(): number {
    return this.#unsettled.count;
  }

  async #connect(): Promise<void> {
    const connection = await this.#parts.connect(this.#stop.signal);
    this.#connection = connection;
    this.#isWelcome = false;
    this.#openClaims = 0;
    await new Promise<void>((resolve, reject) => {
      connection.onClosed = (reason) => {
        const error = reason ?? new CfsError("UNREACHABLE", "the server closed the connection");
        reject(this.#refused ?? error);
        this.#disconnected(connection, error);
      };
      connection.onFrames = (frames) => {
        try {
          this.#receive(frames, resolve);
        } catch (reason) {
          this.#parts.logger.error("the server sent an unknown message", { reason: CfsError.from(reason).message });
          this.#drop(connection);
        }
      };
      const session = { clientId: this.#clientId, durableSeq: this.#durableSeq, isReturning: this.#isReturning };
      const { host, mountpoint, isAlone } = this.#options;
      connection.send({
        head: encodeClientMessage({ type: "hello", version: sessionVersion, ...session, host, mountpoint, isAlone }),
        payload: [],
      });
    });
  }

  #refused: CfsError | null = null;

  #receive(frames: readonly ReceivedFrame[], welcomed: () => void): void {
    for (const frame of frames) {
      const message = decodeServerMessage(frame.head);
      if (message.type === "reply") this.#reply(message, frame.payload);
      else this.#take(message, welcomed);
    }
  }

  #take(message: Exclude<ServerMessage, { type: "reply" }>, welcomed: () => void): void {
    switch (message.type) {
      case "welcome":
        this.#clusterId = message.clusterId;
        this.#welcome(message);
        return welcomed();
      case "progress":
        // What an old session still says after it was lost is about numbers that begin anew.
        if (this.#isWelcome) this.#progress(message.durableSeq, message.availableBytes);
        return undefined;
      case "recall":
        return this.listener?.onRecall(message.lease);
      case "leased":
        this.#openClaims--;
        return this.listener?.onLeases(message.leases, false);
      case "leaving":
        return this.#leave();
      case "servers":
        if (!this.#isWelcome) this.#refused = servedElsewhere(message.serving);
        this.hasOthers = message.all.length > 1;
        return this.#parts.onServers?.(message.serving, message.all);
      case "pong":
        return this.#alive(message.sentMs);
      default:
        return this.#rejected(message);
    }
  }

  #leave(): void {
    this.#parts.logger.info("the server is about to stop");
    const settle = (): void => this.#outgoing.send({ head: encodeClientMessage({ type: "settled" }), payload: [] });
    this.onLeaving().then(settle, settle);
  }

  #welcome({ seq, availableBytes, placement }: ServerMessage & { type: "welcome" }): void {
    this.placement = placement;
    const wasHere = this.#isReturning;
    this.checkLeases();
    this.#isWelcome = true;
    this.#isReturning = true;
    this.#welcomedMs = this.#parts.clock.monotonicMs();
    this.#state = { kind: "connected" };
    this.#progress(Math.max(seq, this.#durableSeq), availableBytes);
    this.#alive(this.#parts.machineClock.monotonicMs());
    this.#sendAgain(wasHere);
    this.#ping();
    this.#pings.start();
  }

  /**
   * The server has answered what was sent at this time: it keeps the leases for some time after
   * that.
   */
  #alive(sentMs: number): void {
    this.#leasedUntilMs = Math.max(this.#leasedUntilMs, sentMs + leaseMs);
    if (!this.#isExpired || this.#parts.machineClock.monotonicMs() > this.#leasedUntilMs) return;
    this.#isExpired = false;
    // Else the claim comes with everything that is sent after the welcome.
    if (this.#outgoing.isOpen) this.#outgoing.send(this.#claim());
  }

  #ping(): void {
    this.checkLeases();
    this.#askForLife();
  }

  /**
   * To be called before cached state is used after a pause: the leases may have ended meanwhile.
   */
  checkLeases(): void {
    if (this.#isExpired || !this.#isReturning || this.#parts.machineClock.monotonicMs() <= this.#leasedUntilMs) return;
    this.#isExpired = true;
    this.listener?.onLeasesExpired();
    if (this.hasOthers) this.#leaveSilent();
    else this.#askForLife();
  }

  /** A server that stands still does not say so: another one serves by now, or will soon. */
  #leaveSilent(): void {
    const connection = this.#connection;
    if (connection === null || !this.#isWelcome) return;
    this.#disconnected(connection, new CfsError("TIMED_OUT", `the server has said nothing for ${leaseMs / 1000} s`));
    this.#drop(connection);
  }

  #drop(connection: Connection): void {
    connection.close().catch((failure: unknown) => {
      this.#parts.logger.error("closing the connection failed", { reason: CfsError.from(failure).message });
    });
  }

  #askForLife(): void {
    const sentMs = Math.floor(this.#parts.machineClock.monotonicMs());
    if (this.#isWelcome) this.#outgoing.send({ head: encodeClientMessage({ type: "ping", sentMs }), payload: [] });
  }

  #claim(): Frame {
    this.#openClaims++;
    const { leases, openFiles } = this.listener?.claim() ?? { leases: [], openFiles: [] };
    const locks = [...this.#locks.held()].map(({ owner, ...lock }) => ({ ...lock, owner: owner.id, action: "try" as const }));
    return { head: encodeClientMessage({ type: "claim", leases, openFiles, locks }), payload: [] };
  }

  #rejected(message: ServerMessage & { type: "rejected" }): void {
    if (message.seq === 0) this.#refuse(CfsError.fromErrno(message.errno, message.message));
    else
      this.listener?.onRejected({ seq: message.seq, errno: message.errno, message: message.message, ino: message.ino as InodeNumber | 0 });
  }

  /** The server ends the session or does not begin it. */
  #refuse(error: CfsError): void {
    this.#refused = error;
    if (error.code === "STALE_HANDLE") this.#lost(error.text);
  }

  /** Nothing of the old session counts any more; the next hello begins a new one. */
  #lost(reason: string): void {
    if (this.#state.kind === "closed" || this.#goodbye) return;
    this.#parts.logger.error("the session has ended; starting a new one", { reason, undurableCommands: this.undurableCount });
    this.#isWelcome = false;
    this.#clientId = this.#newClient();
    this.#isReturning = false;
    this.#durableSeq = 0;
    this.#outgoing.end();
    const error = new CfsError("STALE_HANDLE", reason);
    for (const waiting of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
    this.#unsettled.drop();
    this.#locks.drop(ownSession);
    this.listener?.onSessionLost(reason);
  }

  #progress(durableSeq: number, availableBytes: number): void {
    this.#availableBytes = availableBytes;
    this.#durableSeq = Math.max(this.#durableSeq, durableSeq);
    this.#unsettled.settle(this.#durableSeq);
    this.listener?.onProgress({ durableSeq: this.#durableSeq, availableBytes });
  }

  /**
   * `wasHere`: the server knows the session, and hears what this mount has. That comes behind the
   * commands: what is not named goes to others, who must see what was changed there.
   */
  #sendAgain(wasHere: boolean): void {
    const frames = this.#unsettled.frames;
    if (wasHere) frames.push(this.#claim());
    for (const [id, { request }] of this.#waiting.entries()) frames.push(requestFrame(id, request));
    if (this.#connection !== null) this.#outgoing.begin(this.#connection, frames);
  }

  hurry(): void {
    this.#outgoing.hurry();
  }

  #disconnected(connection: Connection, reason: CfsError): void {
    if (this.#connection !== connection) return;
    this.#connection = null;
    this.#isWelcome = false;
    this.#outgoing.end();
    if (this.#goodbye || this.#state.kind === "closed") {
      this.#goodbye?.();
      return;
    }
    if (this.#state.kind === "connected") {
      this.#parts.logger.warn("the server is away; operations wait", { reason: reason.message });
      this.#state = { kind: "connecting", sinceMs: this.#parts.clock.monotonicMs(), lastError: reason.text };
      this.#reconnecting ??= this.#reconnect().finally(() => {
        this.#reconnecting = null;
      });
    }
  }

  async #reconnect(): Promise<void> {
    const { clock } = this.#parts;
    while (this.#state.kind === "connecting" && !this.#goodbye) {
      // A server that welcomes this client and ends the connection at once is not asked in a loop.
      const pauseMs = this.#welcomedMs + this.#options.retryMs - clock.monotonicMs();
      if (pauseMs > 0) await new Promise<void>((resolve) => void clock.after(pauseMs, resolve));
      try {
        this.#refused = null;
        await this.#connect();
        this.#parts.logger.info("the server is back", { durableSeq: this.#durableSeq });
      } catch (reason) {
        if (finalCodes.has(CfsError.from(reason).code)) return this.#shutOut(CfsError.from(reason));
        const sinceMs = this.#state.kind === "connecting" ? this.#state.sinceMs : this.#parts.clock.monotonicMs();
        if (this.#state.kind === "connecting") this.#state = { kind: "connecting", sinceMs, lastError: CfsError.from(reason).text };
        await new Promise<void>((resolve) => {
          this.#parts.clock.after(this.#options.retryMs, resolve);
        });
      }
    }
  }

  /** This machine has no access any more: everything fails from now on, until the unmount. */
  #shutOut(reason: CfsError): void {
    this.#parts.logger.error("the server rejects this machine; every call fails from now on", { reason: reason.message });
    this.#lost(reason.text);
    this.#closedBy = reason;
    this.#state = { kind: "closed" };
  }

  #closedBy: CfsError = new CfsError("STALE_HANDLE", "the mount is closing");

  submit(seq: number, command: ClientCommand, payload: readonly Uint8Array[], release: (() => void) | null): void {
    if (this.#state.kind === "closed") {
      release?.();
      throw this.#closedBy;
    }
    const frame: Frame = { head: encodeClientMessage({ type: "command", seq, command }), payload };
    // Whoever is answered after this keeps the change, also when this process is killed.
    const kept = this.#parts.kept?.add(seq, frame.head, payload) ?? null;
    this.#unsettled.add({ seq, kept, frame, release });
    let payloadBytes = 0;
    for (const part of payload) payloadBytes += part.length;
    this.#outgoing.sendLazily(frame, payloadBytes);
  }

  protected ask(request: Request, wait?: VfsWait, isServers = false): Promise<Answer> {
    if (this.#state.kind === "closed") return Promise.reject(this.#closedBy);
    if (wait?.isInterrupted === true) return Promise.reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
    return new Promise((resolve, reject) => {
      const id = this.#nextRequest++;
      this.#waiting.set(id, { request, resolve, reject });
      if (wait !== undefined) {
        wait.onInterrupt = () => {
          if (isServers && this.#isWelcome) return this.#outgoing.send({ head: encodeClientMessage({ type: "cancel", id }), payload: [] });
          // The reply may still come: it is dropped when it does.
          if (this.#waiting.delete(id)) reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
        };
      }
      this.#outgoing.send(requestFrame(id, request));
    });
  }

  #reply(message: ServerMessage & { type: "reply" }, payload: Uint8Array): void {
    const waiting = this.#waiting.get(message.id);
    if (!waiting) {
      if (payload.length > 0) this.give(payload);
      return;
    }
    this.#waiting.delete(message.id);
    // While leases have ended here, another mount may have these by now.
    if (message.leases.length > 0 && this.#openClaims === 0 && !this.#isExpired)
      this.listener?.onLeases(message.leases, waiting.request.kind === "grant");
    if (message.errno === 0) {
      // The head is borrowed for this callback, and what is decoded of it may be kept.
      waiting.resolve({ body: message.body.length === 0 ? nothing : Uint8Array.from(message.body), payload });
      return;
    }
    if (payload.length > 0) this.give(payload);
    waiting.reject(CfsError.fromErrno(message.errno, Buffer.from(message.body).toString("utf8")));
  }

  releaseLease(lease: GrantedLease, openFiles: readonly InodeNumber[]): void {
    this.#outgoing.send({ head: encodeClientMessage({ type: "release", lease, openFiles }), payload: [] });
  }

  closed(ino: InodeNumber): void {
    this.#outgoing.send({ head: encodeClientMessage({ type: "closed", ino }), payload: [] });
  }

  override async lock(lock: FileLock, waits: boolean, wait?: VfsWait): Promise<void> {
    await super.lock(lock, waits, wait);
    this.#locks.tryLock(ownLock(lock));
  }

  override async unlock(lock: FileLock): Promise<void> {
    this.#locks.unlock(ownLock(lock));
    await super.unlock(lock);
  }

  /**
   * Says goodbye: the server may give the session to another client at once. Everything should be
   * durable before.
   */
  async close(): Promise<void> {
    if (this.#state.kind === "closed") return;
    const connection = this.#connection;
    if (connection && this.#isWelcome) {
      const gone = new Promise<void>((resolve) => {
        this.#goodbye = resolve;
        this.#parts.clock.after(1_000, resolve);
      });
      this.#outgoing.send({ head: encodeClientMessage({ type: "goodbye" }), payload: [] });
      await gone;
    }
    this.#state = { kind: "closed" };
    await this.#pings.close();
    this.#stop.abort(new CfsError("INTERRUPTED", "the mount is closing"));
    await connection?.close();
    await this.#reconnecting;
    for (const waiting of this.#waiting.values()) waiting.reject(new CfsError("STALE_HANDLE", "the mount is closing"));
    this.#waiting.clear();
  }
}
