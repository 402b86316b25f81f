/**
 * The client's end of a session: implements the vfs's Remote on streams to the servers.
 *
 * Invariant: what was submitted is kept, bytes included, until the server says that it is durable;
 * after a reconnect everything that the server does not have is sent again in order, before
 * anything new. Requests that were not answered are sent again behind it. While the server is away,
 * calls wait and `state` says since when. When the server no longer knows the session, the listener
 * is told, everything that waits fails with STALE_HANDLE, and a new session under a new client id
 * begins: what was not durable is gone, the mount goes on.
 */
import { CfsError, ChurnMap, Periodic, shardKeyCount } from "@cfs/core";
import type { ClientId, ErrorCode, FileLock, GrantedLease, InodeNumber } from "@cfs/core";
import { homeShardOf } from "@cfs/namespace";
import { closedReplyId } from "../format/reply-format.ts";
import { sessionVersion } from "../format/session-format.ts";
import type { ClientCommand, Placement } from "@cfs/namespace";
import type { ServerMessage } from "../format/server-format.ts";
import type { Request } from "../format/session-format.ts";
import type { Remote, RemoteListener, VfsWait } from "@cfs/vfs";
import { Connections, leaseMs } from "./connections.ts";
import type { Welcome } from "./connections.ts";
import { FreeSpace } from "./free-space.ts";
import { GrowingWrite, keptCommand } from "./growing-write.ts";
import type { KeptChange } from "./kept-changes.ts";
import { isHeld } from "./lanes.ts";
import type { Lane, Lanes } from "./lanes.ts";
import { MountLocks } from "./mount-locks.ts";
import type { SegmentSender } from "./packed-writes.ts";
import { servedElsewhere } from "./server-addresses.ts";
import type { SessionClientOptions, SessionClientParts, SessionState } from "./session-parts.ts";
import { SessionQueries } from "./session-queries.ts";
import type { Answer, Waiting } from "./session-queries.ts";
import { commandFrame, UnsettledCommands } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

/** How often the server is asked for a sign of life, milliseconds. */
const pingMs = 1_000;
/** The server does not know this machine any more: to ask again would not change that. */
const finalCodes: ReadonlySet<ErrorCode> = new Set(["KEY_EXPIRED", "KEY_REVOKED", "KEY_REJECTED"]);
const nothing: Uint8Array = new Uint8Array(0);

/**
 * A new mount tries for so long to reach the other servers, once the coordinator has admitted it.
 */
const admittedMs = 10_000;

export class SessionClient extends SessionQueries implements Remote {
  listener: RemoteListener | null = null;
  /** Stores large writes on the nodes. Writes that are sent again do not use it. */
  sender: SegmentSender | null = null;
  /** As the server says when it welcomes this client. */
  placement: Placement = { shardCount: 1, isScattered: false };
  openWrite: GrowingWrite | null = null;
  readonly #parts: SessionClientParts;
  readonly #options: SessionClientOptions;
  #connections: Connections | null = null;
  /** Null until all servers have welcomed this client. */
  #lanes: Lanes | null = null;
  #state: SessionState;
  #clientId: ClientId;
  /** The server welcomed this client id before. */
  #isReturning = false;
  readonly #unsettled: UnsettledCommands;
  readonly #space: FreeSpace;
  readonly #waiting = new ChurnMap<number, Waiting>();
  #nextRequest = 1;
  #durableSeq = 0;
  #availableBytes = 0;
  readonly #locks: MountLocks = new MountLocks({
    ask: (lock, wait) => this.ask({ kind: "lock", lock }, wait, true),
    test: (lock) => super.testLock(lock),
    tell: (lock) => this.#inOrder()?.request(this.#nextRequest++, { kind: "lock", lock }),
    isLeased: () => this.#parts.machineClock.monotonicMs() <= this.#leasedUntilMs,
  });
  readonly #pings: Periodic;
  #welcomedMs = Number.NEGATIVE_INFINITY;
  /** Until when leases count, on the monotonic clock. */
  #leasedUntilMs = 0;
  #isExpired = false;
  /** Other servers can take over. */
  hasOthers = false;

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
    this.#space = new FreeSpace(parts.clock);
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
    for (let untilMs: number | null = null; ; await client.#pause(options.retryMs)) {
      try {
        await client.#connect();
        return client;
      } catch (reason) {
        // Others would have to wait for a session that this mount leaves behind.
        if (client.#connections?.mayHaveSession === true) untilMs ??= parts.clock.monotonicMs() + admittedMs;
        if (untilMs === null || parts.clock.monotonicMs() > untilMs || CfsError.from(reason).code === "STALE_HANDLE") throw reason;
      }
    }
  }

  #pause(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#parts.clock.after(delayMs, resolve));
  }

  #goOnWith(left: readonly KeptChange[]): void {
    this.#isReturning = true;
    this.#durableSeq = (left[0] as KeptChange).seq - 1;
    for (const change of left) this.#unsettled.add(keptCommand(change));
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

  #connect(): Promise<void> {
    const session = { clientId: this.#clientId, durableSeq: this.#durableSeq, isReturning: this.#isReturning };
    const { host, mountpoint, isAlone } = this.#options;
    this.#connections = new Connections(
      this.#parts,
      { type: "hello", version: sessionVersion, ...session, host, mountpoint, isAlone },
      {
        onMessage: (lane, message, payload) => this.#take(lane, message, payload),
        onOpen: (lanes, welcome) => this.#welcome(lanes, welcome),
        onEnded: (reason) => this.#disconnected(reason),
      },
    );
    return this.#connections.open();
  }

  #take(lane: Lane, message: Exclude<ServerMessage, Welcome>, payload: Uint8Array): void {
    switch (message.type) {
      case "reply":
        return message.id === closedReplyId ? this.#lanes?.confirmClose(lane) : this.#reply(lane, message, payload);
      case "progress":
        lane.durableSeq = Math.max(lane.durableSeq, message.durableSeq);
        return this.#lanes === null ? undefined : this.#progress(this.#lanes, lane, message.availableBytes);
      case "recall":
        return this.listener?.onRecall(message.lease);
      case "recallDelegation":
        return this.#locks.recalled(message.file);
      case "leased":
        lane.openClaims--;
        this.listener?.onClaimed?.();
        return this.#leased(lane, message.leases, false);
      case "leaving":
        return this.#leave(lane);
      case "servers":
        this.hasOthers = message.all.length > 1;
        this.#parts.onServers?.(message.serving, message.all);
        return lane.answeredMs === null ? this.#connections?.end(servedElsewhere(message.serving)) : undefined;
      case "pong":
        return this.#lanes !== null && this.#renew(this.#lanes) ? this.#claim() : undefined;
      default:
        return this.#rejected(message);
    }
  }

  #leave(lane: Lane): void {
    this.#parts.logger.info("the server is about to stop");
    const settle = (): void => this.#inOrder()?.send(lane, { type: "settled" }, "all");
    this.onLeaving().then(settle, settle);
  }

  /** The claim comes behind the commands: others get what it does not name, and must see them. */
  #welcome(lanes: Lanes, { clusterId, availableBytes, placement }: Welcome): void {
    this.openWrite?.end();
    this.#clusterId = clusterId;
    this.placement = placement;
    const wasHere = this.#isReturning;
    this.checkLeases();
    this.#isReturning = true;
    this.#welcomedMs = this.#parts.clock.monotonicMs();
    this.#state = { kind: "connected" };
    this.#progress(lanes, lanes.first, availableBytes);
    this.#renew(lanes);
    this.#lanes = lanes;
    // The server needs one ping before the writes can delay the others (server/pongs.ts).
    this.#askForLife();
    for (const command of this.#unsettled.all) lanes.command(command);
    // Files stay open when a session is lost, so the next session names them too.
    if (wasHere || this.listener !== null) this.#claim();
    for (const [id, { request }] of this.#waiting.entries()) lanes.request(id, request);
    this.checkLeases();
    this.#pings.start();
  }

  /**
   * Any server can end the session, so leases count from the oldest answer. Returns true when they
   * had ended and count again.
   */
  #renew({ list }: Lanes): boolean {
    this.#leasedUntilMs = Math.max(this.#leasedUntilMs, Math.min(...list.map(({ answeredMs }) => answeredMs ?? 0)) + leaseMs);
    if (!this.#isExpired || this.#parts.machineClock.monotonicMs() > this.#leasedUntilMs) return false;
    this.#isExpired = false;
    return true;
  }

  #ping(): void {
    this.checkLeases();
    this.#askForLife();
    this.#locks.tick();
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
    if (this.#lanes !== null) this.#connections?.end(new CfsError("TIMED_OUT", `a server has said nothing for ${leaseMs / 1000} s`));
  }

  #askForLife(): void {
    const sentMs = Math.floor(this.#parts.machineClock.monotonicMs());
    for (const lane of this.#lanes?.list ?? []) this.#lanes?.send(lane, { type: "ping", sentMs }, "none");
  }

  #claim(): void {
    this.#inOrder()?.claim(this.listener?.claim() ?? { leases: [], openFiles: [] }, this.#locks.claim());
  }

  #rejected(message: ServerMessage & { type: "rejected" }): void {
    if (message.seq === 0) this.#refuse(CfsError.fromErrno(message.errno, message.message));
    else
      this.listener?.onRejected({ seq: message.seq, errno: message.errno, message: message.message, ino: message.ino as InodeNumber | 0 });
  }

  /** The server ends the session or does not begin it. */
  #refuse(error: CfsError): void {
    if (error.code === "STALE_HANDLE") this.#lost(error.text);
    this.#connections?.end(error);
  }

  /** Nothing of the old session counts any more; the next hello begins a new one. */
  #lost(reason: string): void {
    if (this.#state.kind === "closed" || this.#goodbye) return;
    this.#parts.logger.error("the session has ended; starting a new one", { reason, undurableCommands: this.undurableCount });
    this.#lanes = null;
    this.openWrite?.end();
    this.#clientId = this.#newClient();
    this.#isReturning = false;
    this.#durableSeq = 0;
    const error = new CfsError("STALE_HANDLE", reason);
    for (const waiting of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
    this.#unsettled.drop();
    this.#locks.lost();
    this.listener?.onSessionLost(reason);
  }

  #progress(lanes: Lanes, from: Lane, reportedBytes: number): void {
    const isSpread = lanes.list.length > 1;
    const settledSeq = this.#unsettled.settle(({ seq, slot, spaceBytes }) => {
      const lane = lanes.of(slot);
      if (seq > lane.durableSeq) return false;
      if (isSpread && spaceBytes > 0) this.#space.spend(lane, spaceBytes);
      return true;
    });
    this.#durableSeq = Math.max(this.#durableSeq, settledSeq);
    this.#availableBytes = isSpread ? this.#space.left(from, reportedBytes) : reportedBytes;
    lanes.advance();
    this.listener?.onProgress({ durableSeq: this.#durableSeq, availableBytes: this.#availableBytes });
  }

  hurry(): void {
    this.#inOrder()?.hurry();
  }

  #disconnected(reason: CfsError): void {
    this.#lanes = null;
    this.#locks.disconnected();
    // No server will confirm these interruptions any more.
    for (const { wait } of [...this.#waiting.values()]) if (wait?.isInterrupted === true) wait.onInterrupt?.();
    if (this.#goodbye || this.#state.kind === "closed") {
      this.#goodbye?.();
      return;
    }
    if (this.#state.kind === "connected") {
      this.#parts.logger.warn("the server is away; operations wait", { reason: reason.message });
      this.#state = { kind: "connecting", sinceMs: this.#parts.clock.monotonicMs(), lastError: reason.text };
      this.#reconnecting ??= this.#reconnect();
    }
  }

  async #reconnect(): Promise<void> {
    const { clock } = this.#parts;
    while (this.#state.kind === "connecting" && !this.#goodbye) {
      // A server that welcomes this client and ends the connection at once is not asked in a loop.
      const pauseMs = this.#welcomedMs + this.#options.retryMs - clock.monotonicMs();
      await (pauseMs > 0 ? this.#pause(pauseMs) : Promise.resolve());
      if (this.state.kind === "closed") break;
      try {
        await this.#connect();
        this.#parts.logger.info("the server is back", { durableSeq: this.#durableSeq });
      } catch (reason) {
        if (finalCodes.has(CfsError.from(reason).code)) return this.#shutOut(CfsError.from(reason));
        const sinceMs = this.#state.kind === "connecting" ? this.#state.sinceMs : this.#parts.clock.monotonicMs();
        if (this.#state.kind === "connecting") this.#state = { kind: "connecting", sinceMs, lastError: CfsError.from(reason).text };
        await this.#pause(this.#options.retryMs);
      }
    }
    this.#reconnecting = null;
  }

  /** This machine has no access any more: everything fails from now on, until the unmount. */
  #shutOut(reason: CfsError): void {
    this.#parts.logger.error("the server rejects this machine; every call fails from now on", { reason: reason.message });
    this.#lost(reason.text);
    this.#closedBy = reason;
    this.#state = { kind: "closed" };
  }

  #closedBy: CfsError = new CfsError("STALE_HANDLE", "the mount is closing");

  /** The lanes, for something that must come behind all commands. */
  #inOrder(): Lanes | null {
    this.openWrite?.end();
    return this.#lanes;
  }

  submit(
    seq: number,
    command: ClientCommand,
    payload: readonly Uint8Array[],
    release: (() => void) | null,
    isCrossing = true,
    buffer?: Uint8Array,
  ): void {
    if (this.#state.kind === "closed") {
      release?.();
      throw this.#closedBy;
    }
    this.openWrite?.end();
    const frame = commandFrame(seq, command, payload);
    // Whoever is answered after this keeps the change, also when this process is killed.
    const kept = this.#parts.kept?.add(seq, frame.head, payload) ?? null;
    const spaceBytes = command.type === "write" || command.type === "allocate" ? command.lengthBytes : 0;
    const unsettled = { seq, kept, frame, release, slot: homeShardOf(command, shardKeyCount), isCrossing, spaceBytes };
    this.#unsettled.add(unsettled, command);
    if (buffer === undefined || command.type !== "write" || this.#parts.kept?.holds(buffer) === false)
      return this.#send(unsettled, command);
    const onEnded = (grown: ClientCommand): void => {
      this.openWrite = null;
      this.#send(unsettled, grown);
    };
    this.openWrite = new GrowingWrite({ clock: this.#parts.clock, kept: this.#parts.kept, onEnded }, unsettled, command, buffer);
  }

  #send(unsettled: UnsettledCommand, command: ClientCommand): void {
    const { sender, placement } = this;
    const isPackable = command.type === "write" && command.source.kind === "payload" && sender?.takes(command.lengthBytes) === true;
    this.#lanes?.command(unsettled, isPackable ? { sender, command, shardCount: placement.shardCount } : null);
  }

  protected ask(request: Request, wait?: VfsWait, isServers = false): Promise<Answer> {
    if (this.#state.kind === "closed") return Promise.reject(this.#closedBy);
    if (wait?.isInterrupted === true) return Promise.reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
    return new Promise((resolve, reject) => {
      const id = this.#nextRequest++;
      this.#waiting.set(id, { request, wait, resolve, reject });
      if (wait !== undefined) {
        wait.onInterrupt = () => {
          if (isServers && this.#lanes !== null)
            return this.#lanes.send(this.#lanes.ofRequest(request), { type: "cancel", id }, "crossing");
          // The reply may still come: it is dropped when it does.
          if (this.#waiting.delete(id)) reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
        };
      }
      const isOfContent = request.kind === "read" || request.kind === "plan" || request.kind === "seek";
      const isFree = isOfContent ? !this.#unsettled.change(request.ino) : isHeld(request);
      if (isFree && this.#lanes?.ofRequest(request).openClaims === 0) this.#lanes.requestAhead(id, request);
      else this.#inOrder()?.request(id, request);
    });
  }

  #reply(lane: Lane, message: ServerMessage & { type: "reply" }, payload: Uint8Array): void {
    const waiting = this.#waiting.get(message.id);
    if (!waiting) {
      if (payload.length > 0) this.give(payload);
      return;
    }
    this.#waiting.delete(message.id);
    if (message.leases.length > 0) this.#leased(lane, message.leases, waiting.request.kind === "grant");
    if (message.errno === 0) {
      // The head is borrowed for this callback, and what is decoded of it may be kept.
      waiting.resolve({ body: message.body.length === 0 ? nothing : Buffer.from(message.body), payload });
      return;
    }
    if (payload.length > 0) this.give(payload);
    waiting.reject(CfsError.fromErrno(message.errno, Buffer.from(message.body).toString("utf8")));
  }

  /** After the leases have ended here, a claim frees all that are on their way. */
  #leased(lane: Lane, leases: readonly GrantedLease[], isFresh: boolean): void {
    if (lane.openClaims === 0 && !this.#isExpired) this.listener?.onLeases(leases, isFresh);
  }

  releaseLease(lease: GrantedLease, openFiles: readonly InodeNumber[]): void {
    const lanes = this.#inOrder();
    lanes?.send(lanes.of(lease.slot), { type: "release", lease, openFiles }, "all");
  }

  closed(ino: InodeNumber): void {
    this.#inOrder()?.closed(ino);
  }

  override lock(lock: FileLock, waits: boolean, wait?: VfsWait): Promise<void> {
    return this.#locks.lock(lock, waits, wait);
  }

  override unlock(lock: FileLock): Promise<void> {
    return this.#locks.unlock(lock);
  }

  override testLock(lock: FileLock): Promise<FileLock | null> {
    return this.#locks.test(lock);
  }

  /**
   * Says goodbye: the server may give the session to another client at once. Everything should be
   * durable before.
   */
  async close(): Promise<void> {
    if (this.#state.kind === "closed") return;
    this.openWrite?.end();
    if (this.#lanes !== null) {
      const gone = new Promise<void>((resolve) => {
        this.#goodbye = resolve;
        this.#parts.clock.after(1_000, resolve);
      });
      this.#lanes.send(this.#lanes.first, { type: "goodbye" }, "all");
      await gone;
    }
    this.#state = { kind: "closed" };
    await Promise.all([this.#pings.close(), this.#connections?.close()]);
    await this.#reconnecting;
    for (const waiting of this.#waiting.values()) waiting.reject(new CfsError("STALE_HANDLE", "the mount is closing"));
    this.#waiting.clear();
  }
}
