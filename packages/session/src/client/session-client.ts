/**
 * The client's end of a session: implements the vfs's Remote on streams to the servers.
 *
 * Invariant: what was submitted is kept, bytes included, until the server says that it is durable;
 * after a reconnect everything that the server does not have is sent again in order, before
 * anything new. Requests that were not answered are sent again behind it. While the server is away,
 * calls wait and `state` says since when.
 *
 * When the server no longer knows the session, the listener is told, everything that waits fails
 * with STALE_HANDLE, and a new session under a new client id begins. What was not durable is set
 * aside.
 */
import { CfsError, noLoad, Periodic, waitAtMost } from "@cfs/core";
import type { ClientId, FileLock, GrantedLease, InodeNumber, LeaseKey, ReleaseDetails } from "@cfs/core";
import type { CacheReport } from "../format/cache-report-format.ts";
import type { FrontReport } from "../format/front-report-format.ts";
import { FixedLanes } from "./earlier/fixed-lanes.ts";
import { ChangeKeeper, changesOf } from "./change-keeper.ts";
import { Claims } from "./claims.ts";
import { CommandStream } from "./command-stream.ts";
import { decodeOrphans, orphansReplyId } from "../format/orphans-format.ts";
import { writerAnswer, writerReplyId } from "../format/writer-format.ts";
import { closedReplyId, releasedReplyId } from "../format/reply-format.ts";
import { sessionVersion } from "../format/session-format.ts";
import type { ClientCommand } from "@cfs/namespace";
import type { Request } from "../format/session-format.ts";
import type { Backlog, Basis, Crossed, RefusedChange, Remote, RemoteListener, VfsWait } from "@cfs/vfs";
import { ClusterFacts } from "./cluster-facts.ts";
import { Connections, leaseMs } from "./connections.ts";
import type { SessionMessage, Welcome } from "./connections.ts";
import { GrowingUnlink } from "./growing-unlink.ts";
import { GrowingWrite, keptCommand } from "./growing-write.ts";
import type { KeptChange } from "./kept-changes.ts";
import { isHeld } from "./lanes.ts";
import type { Lane } from "./lane.ts";
import type { Lanes } from "./lanes.ts";
import { HeardTime } from "./heard-time.ts";
import { KeptPlans } from "./kept-plans.ts";
import { LeaseClock } from "./lease-clock.ts";
import { MountLocks } from "./mount-locks.ts";
import { isMisrouted } from "./name-requests.ts";
import type { SegmentSender } from "./packed-group.ts";
import { Reconnects } from "./reconnects.ts";
import { servedElsewhere } from "./server-addresses.ts";
import type { SessionClientOptions, SessionClientParts, SessionState } from "./session-parts.ts";
import type { Answer } from "./session-queries.ts";
import { forLateCommands, WaitingRequests } from "./waiting-requests.ts";

/** How often the server is asked for a sign of life, milliseconds. */
const pingMs = 1_000;
const pingsPerReport = 5;

/** Once the coordinator has admitted a new mount, that tries for so long to reach the others. */
const admittedMs = 10_000;

export class SessionClient extends ClusterFacts implements Remote {
  listener: RemoteListener | null = null;
  /** Stores large writes on the nodes. Writes that are sent again do not use it. */
  sender: SegmentSender | null = null;
  /** A client with a cache on its local disk sets it. */
  cacheReport: (() => CacheReport) | null = null;
  /** A simulated client has none. */
  frontReport: (() => FrontReport) | null = null;
  #pingCount = 0;
  readonly #parts: SessionClientParts;
  readonly #options: SessionClientOptions;
  #connections: Connections | null = null;
  readonly #reconnects: Reconnects;
  #clientId: ClientId;
  /** The server welcomed this client id before. */
  #isReturning = false;
  readonly #stream: CommandStream;
  readonly #claims: Claims;
  readonly #keeper: ChangeKeeper;
  readonly #usedShards = new Set<number>();
  readonly #requests: WaitingRequests = new WaitingRequests({
    send: (id, request) => this.#sendRequest(id, request),
    cancel: (id, request) => this.#lanes?.send(this.#lanes.ofRequest(request), { type: "cancel", id }, "crossing"),
    give: this.give,
  });
  readonly #locks: MountLocks = new MountLocks({
    ask: (lock, wait) => this.ask({ kind: "lock", lock }, wait, true),
    test: (lock) => super.testLock(lock),
    tell: (lock) => this.#stream.inOrder()?.request(this.#requests.nextId(), { kind: "lock", lock }),
    isLeased: () => this.#leaseClock.isRunning,
  });
  readonly #pings: Periodic;
  readonly time: HeardTime;
  readonly #leaseClock: LeaseClock;
  #closedBy: CfsError = new CfsError("STALE_HANDLE", "the mount is closing");
  #goodbye: (() => void) | null = null;
  /**
   * The server is about to stop: resolves when what others still hold back for this session has
   * been submitted.
   */
  onLeaving: () => Promise<void> = () => Promise.resolve();
  /** The same before a snapshot. */
  onFlush: () => Promise<void> = () => Promise.resolve();

  private constructor(parts: SessionClientParts, options: SessionClientOptions, left: readonly KeptChange[]) {
    super(parts.give, new KeptPlans(parts.machineClock));
    this.#parts = parts;
    this.#options = options;
    this.time = new HeardTime(parts.machineClock);
    this.#leaseClock = new LeaseClock(parts.machineClock);
    this.#pings = new Periodic(parts, { intervalMs: pingMs, failure: "asking the server for a sign of life failed" }, () => this.#ping());
    this.listener = parts.listener ?? null;
    this.#keeper = new ChangeKeeper(parts, options);
    this.#clientId = parts.resumed?.clientId ?? (left.length > 0 ? parts.newClientId() : this.#keeper.begin());
    this.#isReturning = left.length > 0 || parts.resumed !== undefined;
    const durableSeq = left[0] === undefined ? (parts.resumed?.lastSeq ?? 0) : left[0].seq - 1;
    this.#stream = new CommandStream(parts, this, durableSeq);
    this.#claims = new Claims({
      session: this,
      stream: this.#stream,
      locks: this.#locks,
      requests: this.#requests,
      leaseClock: this.#leaseClock,
      logger: parts.logger,
    });
    this.#stream.unsettled.inherit(left.map(keptCommand));
    if (parts.handOver !== undefined) this.#locks.keepIn(parts.handOver);
    this.#reconnects = new Reconnects({ ...parts, ...options, connect: () => this.#connect(), onShutOut: (why) => this.#shutOut(why) });
  }

  /**
   * Connects and is welcomed, or fails: nothing is retried before the first welcome. `left`: what a
   * client of the name that `newClientId` gives had on its way when its process ended. STALE_HANDLE
   * when the server has given that one up.
   */
  static async open(parts: SessionClientParts, options: SessionClientOptions, left: readonly KeptChange[] = []): Promise<SessionClient> {
    const client = new SessionClient(parts, options, left);
    for (let untilMs: number | null = null; ; await client.#reconnects.pause()) {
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

  get state(): SessionState {
    return this.#reconnects.state;
  }

  get clientId(): ClientId {
    return this.#clientId;
  }

  get durableSeq(): number {
    return this.#stream.durableSeq;
  }

  get availableBytes(): number {
    return this.#stream.availableBytes;
  }

  get openWrite(): GrowingWrite | null {
    return this.#stream.open instanceof GrowingWrite ? this.#stream.open : null;
  }

  get openUnlink(): GrowingUnlink | null {
    return this.#stream.open instanceof GrowingUnlink ? this.#stream.open : null;
  }

  get #lanes(): Lanes | null {
    return this.#stream.lanes;
  }

  get backlog(): Backlog | null {
    return this.#connections?.backlog ?? null;
  }

  get hasLate(): boolean {
    return this.#stream.unsettled.hasLate;
  }

  /** Commands that are not yet durable. */
  get undurableCount(): number {
    return this.#stream.unsettled.count;
  }

  #connect(): Promise<void> {
    const { host, mountpoint, isAlone, isRepeatable, isReplay } = this.#options;
    this.#connections = new Connections(
      this.#parts,
      () => {
        const session = { clientId: this.#clientId, durableSeq: this.#stream.durableSeq, isReturning: this.#isReturning };
        return { type: "hello", version: sessionVersion, ...session, host, mountpoint, isAlone, isRepeatable, isReplay };
      },
      {
        clusterId: this.clusterId,
        used: this.#usedShards,
        claim: (...what) => this.#claims.claimShards(...what),
        onLaneEnded: (within) => {
          this.#locks.disconnected(within);
          this.#requests.disconnected(within);
        },
        onRoutes: ({ map }) => this.follow(map),
        busyPlaces: () =>
          this.hasLate ? [...this.#usedShards] : [...this.#requests.places, ...this.#locks.lockedFiles.map(({ ino }) => ino)],
        isFixed: () => this.#claims.isSuspended || this.#goodbye !== null,
        onMessage: (lane, message, payload) => this.#take(lane, message, payload),
        onOpen: (lanes, welcome) => this.#welcome(lanes, welcome),
        unsettled: () => this.#stream.unsettled.plain,
        onQuotas: (news) => (this.quotaNews = news),
        onEnded: (reason) => this.#disconnected(reason),
      },
    );
    return this.#connections.open();
  }

  #take(lane: Lane, message: SessionMessage, payload: Uint8Array): void {
    switch (message.type) {
      case "reply":
        // A late change may still use one of them. The server asks again after `redone`.
        if (message.id === orphansReplyId) return this.hasLate ? undefined : this.listener?.onOrphans?.(decodeOrphans(message.body));
        if (message.id === writerReplyId) return this.#lanes?.send(lane, writerAnswer(message.body, this.listener), "none");
        if (message.id === releasedReplyId) return lane.releases.confirm();
        return message.id === closedReplyId ? this.#lanes?.confirmClose(lane) : this.#reply(lane, message, payload);
      case "progress":
        lane.noteDurable(message.durableSeq);
        return this.#lanes === null ? undefined : this.#stream.progress(this.#lanes, lane, message.availableBytes);
      case "recall":
        return this.listener?.onRecall(message.lease);
      case "recallDelegation":
        // `redone` ends all delegations.
        return this.hasLate ? undefined : this.#locks.recalled(message.file);
      case "leased":
        return this.#claims.claimed(lane, message);
      case "resumed":
        this.#connections?.routes?.goOn();
        return this.#claims.resumed();
      case "leaving":
        return this.#leave(lane);
      case "flush":
        return void this.#lanes?.flush(message, () => this.#submitAll(message.holds));
      case "goOn":
        return this.#lanes?.goOn();
      case "askLoad":
        return this.#lanes?.send(lane, { type: "load", report: this.listener?.takeLoad?.() ?? noLoad }, "none");
      case "servers":
        this.hasOthers = message.all.length > 1;
        this.#parts.onServers?.(message.serving, message.all, lane.answeredMs !== null);
        return lane.answeredMs === null ? this.#connections?.endLane(lane, servedElsewhere(message.serving)) : undefined;
      case "pong":
        this.#leaseClock.notePong(message.sentMs);
        this.time.hear(message.time);
        this.followRules(message.rulesVersion);
        return this.#lanes !== null && this.#leaseClock.renew(this.#lanes) ? this.#renewed(this.#lanes) : undefined;
      default:
        return this.#rejected(lane, message);
    }
  }

  /** No other server can take over, and a new connection would only make a slow one begin again. */
  get #outwaitsSilence(): boolean {
    const routes = this.#connections?.routes ?? null;
    return !this.hasOthers && (routes === null || (this.mayRepeatClaims && !routes.isSpread));
  }

  /** The leases had ended, and a server has answered since. */
  #renewed(lanes: Lanes): void {
    if (this.#outwaitsSilence) this.#claims.claimAgain(lanes);
    else this.#connections?.end(new CfsError("TIMED_OUT", "the leases of this mount have ended"));
  }

  #leave(lane: Lane): void {
    this.#parts.logger.info("the server is about to stop");
    const settle = (): void => this.#stream.inOrder()?.send(lane, { type: "settled" }, "all");
    this.onLeaving().then(settle, settle);
  }

  /**
   * False if late changes are still to be redone. Only the round that holds nobody collects the
   * kernel's pages: a locked page can wait for a lease, and a mount that holds releases none.
   */
  async #submitAll(isHoldingRound: boolean): Promise<boolean> {
    if (!isHoldingRound) await Promise.allSettled([this.onFlush()]);
    return this.#stream.inOrder() !== null && !this.#claims.isResuming && !this.hasLate;
  }

  /** The claim comes behind the commands: others get what it does not name, and must see them. */
  #welcome(lanes: Lanes, welcome: Welcome): void {
    const { availableBytes, isSuspended } = welcome;
    this.#stream.open?.end();
    if (!lanes.dark.isWithin(this.dark)) this.listener?.onDark?.();
    this.learn(welcome);
    this.#keeper.welcomed(welcome);
    const wasHere = this.#isReturning;
    this.checkLeases();
    this.#claims.welcomed(lanes, isSuspended);
    this.#isReturning = true;
    this.#reconnects.connected();
    this.#stream.progress(lanes, lanes.first, availableBytes);
    this.#leaseClock.renew(lanes);
    this.#stream.lanes = lanes;
    // The server needs one ping before the writes can delay the others (server/pongs.ts).
    this.#leaseClock.ping(lanes);
    for (const command of this.#stream.unsettled.plain) lanes.command(command);
    // Files stay open when a session is lost, so the next session names them too.
    if (lanes instanceof FixedLanes && (wasHere || this.listener !== null || isSuspended)) this.#claims.claimAll(lanes, isSuspended);
    this.#requests.sendRest();
    this.checkLeases();
    this.#pings.start();
  }

  reportConflict(path: string, result: string): void {
    this.#lanes?.send(this.#lanes.first ?? 0, { type: "conflict", path, result }, "none");
  }

  #ping(): void {
    this.checkLeases();
    if (this.#lanes !== null && !this.#outwaitsSilence) this.#connections?.routes?.tick(this.#leaseClock.silentSinceMs);
    if (this.#lanes !== null) this.#leaseClock.ping(this.#lanes);
    // No server reports the progress of a command that was given up.
    if (this.#lanes?.dark.isEmpty === false) this.#stream.progress(this.#lanes);
    this.#locks.tick();
    // An older server would end the connection.
    if (!this.namesBlocks || this.#pingCount++ % pingsPerReport !== 0) return;
    if (this.frontReport !== null) this.#lanes?.send(this.#lanes.first, { type: "front", report: this.frontReport() }, "none");
    if (this.cacheReport !== null) this.#lanes?.send(this.#lanes.first, { type: "cache", report: this.cacheReport() }, "none");
  }

  /**
   * To be called before cached state is used after a pause: the leases may have ended meanwhile.
   */
  checkLeases(): void {
    if (!this.#isReturning || !this.#leaseClock.expire()) return;
    this.listener?.onLeasesExpired();
    if (this.#lanes === null) return;
    // A server that stands still does not say so: another one serves by now, or will soon.
    if (!this.#outwaitsSilence) this.#connections?.end(new CfsError("TIMED_OUT", `a server has said nothing for ${leaseMs / 1000} s`));
    else this.#leaseClock.ping(this.#lanes);
  }

  get machineClock(): SessionClientParts["machineClock"] {
    return this.#parts.machineClock;
  }

  get leaseLeftMs(): number {
    return this.#leaseClock.leftMs;
  }

  #rejected(lane: Lane, { seq, errno, message, ino }: SessionMessage & { type: "rejected" }): void {
    if (seq === 0) return this.#refuse(lane, CfsError.fromErrno(errno, message));
    // Each welcome repeats the rejections behind a parked command.
    if (this.#stream.unsettled.hasPassed(seq)) return;
    for (const change of changesOf(this.#stream.unsettled.reject(seq))) this.setAside(change, `the server has rejected it: ${message}`);
    this.listener?.onRejected({ seq, errno, message, ino: ino as InodeNumber | 0 });
  }

  setAside(change: RefusedChange, reason: string): void {
    this.#keeper.setAside([change], reason, false);
  }

  /** The server ends the session or does not begin it. */
  #refuse(lane: Lane, error: CfsError): void {
    if (error.code !== "STALE_HANDLE") return this.#connections?.endLane(lane, error);
    this.#lost(error.text);
    this.#connections?.end(error);
  }

  /** Nothing of the old session counts any more; the next hello begins a new one. */
  #lost(reason: string): void {
    if (this.state.kind === "closed" || this.#goodbye) return;
    if (this.#options.isReplay !== true)
      this.#parts.logger.error("the session has ended; starting a new one", { reason, undurableCommands: this.undurableCount });
    this.#stream.lanes = null;
    this.#stream.open?.end();
    // The changes of a replay stay in their memory, and it needs no other session.
    if (this.#options.isReplay === true) this.#reconnects.state = { kind: "closed" };
    else {
      this.#keeper.setAside(changesOf(this.#stream.unsettled.all), `its session has ended: ${reason}`, true);
      this.#clientId = this.#keeper.begin();
    }
    this.#isReturning = false;
    this.#requests.rejectAll(new CfsError("STALE_HANDLE", reason));
    this.#stream.drop();
    this.#locks.lost();
    this.listener?.onSessionLost(reason);
  }

  hurry(): void {
    this.#stream.inOrder()?.hurry();
  }

  #disconnected(reason: CfsError): void {
    this.#stream.lanes = null;
    this.#locks.disconnected();
    this.#requests.disconnected();
    if (this.#goodbye) this.#goodbye();
    else this.#reconnects.disconnected(reason);
  }

  /** This machine has no access any more: everything fails from now on, until the unmount. */
  #shutOut(reason: CfsError): void {
    this.#parts.logger.error("the server rejects this machine; every call fails from now on", { reason: reason.message });
    this.#lost(reason.text);
    this.#closedBy = reason;
    this.#reconnects.state = { kind: "closed" };
  }

  submit(
    seq: number,
    command: ClientCommand,
    payload: readonly Uint8Array[],
    release: (() => void) | null,
    crossing: Crossed = true,
    buffer?: Uint8Array,
    basis: Basis | null = null,
    afterSeq = 0,
  ): void {
    if (this.state.kind === "closed") {
      release?.();
      throw this.#closedBy;
    }
    this.#stream.submit(seq, command, payload, release, crossing, buffer, basis, afterSeq);
  }

  protected ask(request: Request, wait?: VfsWait, isServers = false): Promise<Answer> {
    if (this.state.kind === "closed") return Promise.reject(this.#closedBy);
    return this.#requests.ask(request, wait, isServers);
  }

  #sendRequest(id: number, request: Request): boolean {
    const lanes = this.#lanes;
    if (lanes === null || this.#claims.isResuming || (this.hasLate && !forLateCommands.has(request.kind))) return false;
    if (request.kind === "blockNames" && (!this.namesBlocks || isMisrouted(lanes, request))) {
      // The caller may be walking through the waiting requests.
      queueMicrotask(() => this.#requests.reject(id, new CfsError("AGAIN", "no one server can name these blocks now")));
      return true;
    }
    if (!lanes.takes(request)) return false;
    const isOfContent = request.kind === "read" || request.kind === "plan" || request.kind === "seek";
    const isFree = isOfContent ? !this.#stream.unsettled.change(request.ino) : isHeld(request);
    if (isFree && lanes.ofRequest(request)?.openClaims === 0) lanes.requestAhead(id, request);
    else this.#stream.inOrder()?.request(id, request);
    return true;
  }

  #reply(lane: Lane, message: SessionMessage & { type: "reply" }, payload: Uint8Array): void {
    this.#requests.answer(message, payload, (request) => {
      if (request.kind === "lock" && message.errno === 0) this.#locks.answered(request.lock);
      if (message.leases.length > 0) this.#claims.leased(lane, message.leases, request.kind === "grant");
    });
  }

  keepLeases(leases: readonly GrantedLease[]): void {
    this.#stream.inOrder()?.keep(leases);
  }

  releaseLease(lease: GrantedLease, openFiles: readonly InodeNumber[], details: ReleaseDetails = { kept: [], isAhead: false }): void {
    this.#stream.inOrder()?.release(lease, openFiles, details);
  }

  isReleasing(key: LeaseKey): boolean {
    return this.#lanes?.of(key)?.releases.mayPass(key) === false;
  }

  closed(ino: InodeNumber): void {
    this.#stream.inOrder()?.closed(ino);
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

  /** For the next worker. After an orderly close the servers wait longer for the session. */
  async hangUp(): Promise<void> {
    this.#goodbye = () => undefined;
    await this.#connections?.close();
  }

  /** Says goodbye, which ends the session at once. Everything should be durable before. */
  async close(): Promise<void> {
    this.#stream.open?.end();
    if (this.#lanes !== null && (this.dark.isEmpty || this.undurableCount === 0)) {
      const gone = new Promise<void>((resolve) => (this.#goodbye = resolve));
      this.#lanes.send(0, { type: "goodbye" }, "all");
      await waitAtMost(this.#parts.clock, 1_000, gone);
    }
    this.#reconnects.state = { kind: "closed" };
    await Promise.all([this.#pings.close(), this.#connections?.close()]);
    await this.#reconnects.attempts;
    this.#requests.rejectAll(new CfsError("STALE_HANDLE", "the mount is closing"));
  }
}
