/**
 * One connection of a client: takes its messages in order, and answers.
 *
 * Invariants: a command is proposed at most once, in sequence; progress is reported only for what
 * is durable. A release of a lease counts when everything that the client sent before it has been
 * applied, unless it says that it is ahead.
 */
import { CfsError, errnoByCode, Periodic, tenantIdOf, tracing } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { homeShardOf } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { Connection, ReceivedFrame } from "@cfs/rpc";
import { closedReplyId, releasedReplyId } from "../format/reply-format.ts";
import { encodeServerMessage } from "../format/server-format.ts";
import { decodeClientMessage } from "../format/session-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import type { AllotmentRequest, PackedMessage } from "../format/allotment-format.ts";
import { ListsAhead } from "../format/long-lists.ts";
import { Allotments } from "./allotments.ts";
import { mustBeOfClient, mustFitPayload, mustFitRules } from "./client-commands.ts";
import { CommandQueue } from "./command-queue.ts";
import { Flushes } from "./flushes.ts";
import { LinkLoad } from "./link-load.ts";
import type { Hello, LinkOwner, Notice, Rejected, SessionLinkParts } from "./link-owner.ts";
import { LinkRules } from "./link-rules.ts";
import { LinkTraces } from "./link-traces.ts";
import { Pongs } from "./pongs.ts";
import type { ReplyBody } from "./replies.ts";
import { logAt } from "./shard-logs.ts";
import { welcomeOf } from "./welcome.ts";

/** The connection is paused while more payload than this waits. */
const queuedBytesMax = 24 << 20;
/** So many replies leave before the turn ends: the mount works on them while the server goes on. */
const repliesPerMessage = 4;

const leaderErrnos: readonly number[] = [errnoByCode.AGAIN, errnoByCode.TIMED_OUT];

export class SessionLink {
  readonly peer: string;
  /** Whose certificate it has shown, and of which tenant. Empty without one. */
  readonly certificate: string;
  readonly tenantId: string;
  readonly #parts: SessionLinkParts;
  readonly #connection: Connection;
  readonly #owner: LinkOwner;
  readonly #rules: LinkRules;
  readonly #allotments: Allotments;
  readonly #traces: LinkTraces;
  readonly #lists: ListsAhead = new ListsAhead();
  readonly #pongs: Pongs = new Pongs((sentMs) => this.#send({ type: "pong", sentMs }));
  readonly flushes: Flushes = new Flushes((message) => this.recall(message));
  readonly load: LinkLoad = new LinkLoad((message) => this.#send(message));
  readonly #whilePaused: Periodic;
  /** The last claim has ended the leases up to this number. A slow reply can still have one. */
  #voidNumber = 0;
  /** Its hello has come. */
  #isGreeted = false;
  /** The client had a connection before, and has not yet named what it has. */
  #isBack = false;
  /** A client that comes back gives its late changes new numbers, and never sends the old ones. */
  #maySkip = false;
  #clientId: ClientId | null = null;
  #queue: CommandQueue | null = null;
  #lastSeq = 0;
  #replyCount = 0;
  readonly #settled: PromiseWithResolvers<void> = Promise.withResolvers<void>();
  #isPaused = false;
  isEnded = false;
  /** The client is greeting other servers, or it has closed this connection to connect again. */
  isConnecting = true;
  /** The connection has ended by silence, so the machine of the client may be gone. */
  hasTimedOut = false;
  /** All commands up to this one are applied. */
  durableSeq = 0;
  #acknowledgedSeq = 0;
  #heardMs: number;
  /** After the end: no command is under way. The close can take seconds longer on a dead link. */
  #drained: Promise<void> = Promise.resolve();
  #closed: Promise<void> = Promise.resolve();
  /** The command whose way to durability is timed; 0 for none. */
  #timedSeq = 0;
  #timedMs = 0;
  /** Requests that can be given up, by id. */
  readonly #cancels: Map<number, () => void> = new Map();

  constructor(parts: SessionLinkParts, connection: Connection, owner: LinkOwner) {
    this.#parts = parts;
    this.#connection = connection;
    this.#owner = owner;
    this.peer = connection.peer;
    this.certificate = connection.identity?.id ?? "";
    this.tenantId = tenantIdOf(connection.identity?.grants);
    this.#allotments = new Allotments(parts, connection.peer);
    this.#traces = new LinkTraces(parts.shards);
    this.#rules = new LinkRules(parts, connection.identity);
    this.#heardMs = parts.clock.monotonicMs();
    this.#whilePaused = new Periodic(parts, { intervalMs: 200, failure: "sending a pong failed" }, () =>
      this.#isPaused && !this.isEnded ? this.#pongs.heard(this.heardMs) : "done",
    );
  }

  /** Frames that wait are handled inside this call, so the owner must know the link by then. */
  listen(): void {
    this.#connection.onFrames = (frames) => this.#receive(frames);
    this.#connection.onClosed = (reason) => {
      if (!this.isEnded) this.isConnecting = reason === null;
      this.hasTimedOut = reason?.code === "TIMED_OUT";
      this.#end(false);
    };
  }

  /**
   * When the client said something last, on the monotonic clock. A client is not silent while the
   * server does not read its connection.
   */
  get heardMs(): number {
    return this.#isPaused ? this.#parts.clock.monotonicMs() : this.#heardMs;
  }

  get clientId(): ClientId | null {
    return this.#clientId;
  }

  #receive(frames: readonly ReceivedFrame[]): void {
    this.#heardMs = this.#parts.clock.monotonicMs();
    for (const frame of frames) {
      const payload = frame.payload.length > 0 ? frame.payload : null;
      try {
        if (this.isEnded) throw new CfsError("INVALID", "the session has ended");
        this.#traces.takes(frame.head);
        this.#take(decodeClientMessage(frame.head), payload);
      } catch (reason) {
        if (payload) this.#parts.pool.release(payload);
        if (!this.isEnded) this.drop(CfsError.from(reason));
      }
    }
    this.#pongs.heard(this.#heardMs);
    if (this.#queue && this.#queue.queuedBytes > queuedBytesMax && !this.#isPaused) {
      this.#isPaused = true;
      this.#connection.pause();
      this.#whilePaused.start();
    }
  }

  #take(message: ClientMessage, payload: Uint8Array | null): void {
    // The version comes while the client still greets other servers.
    if (message.type !== "version") this.isConnecting = message.type === "hello";
    if (message.type === "command") return this.#command(message.seq, message.command as ClientCommand, payload);
    if (payload) throw new CfsError("INVALID", `a ${message.type} has no payload`);
    if (message.type === "hello") {
      if (this.#isGreeted) throw new CfsError("INVALID", "a second hello on one connection");
      this.#isGreeted = true;
      this.#hello(message).catch((reason: unknown) => this.drop(CfsError.from(reason)));
    } else if (message.type === "ping") this.#pongs.answer(message.sentMs, this.#heardMs);
    else if (message.type === "version" || message.type === "died") this.#notice(message);
    else this.#inOrder(message.type === "claim" || message.type === "release" ? this.#lists.join(message) : message);
  }

  #notice(notice: Notice): void {
    this.#owner.onNotice(notice);
    if (notice.type === "died") this.#end(false);
  }

  #inOrder(message: Exclude<ClientMessage, Notice | { readonly type: "hello" | "command" | "ping" }>): void {
    const [queue, clientId] = this.#greeted();
    const { sharing } = this.#parts;
    const isHeldBack = this.#rules.holdsBack(message, queue);
    switch (message.type) {
      case "packed":
        return this.#packed(message);
      case "request":
        this.#traces.request(message.id, message.request);
        if (message.request.kind === "allot" || message.request.kind === "store") return this.#allotment(message.id, message.request);
        if (!isHeldBack && this.#parts.handler.needsNoOrder(message.request, clientId)) return this.#answer(message, clientId);
        if (message.request.kind === "read" || message.request.kind === "plan")
          return queue.read(message.request, () => this.#answer(message, clientId));
        if (message.request.kind === "seek")
          return queue.read({ ...message.request, lengthBytes: Infinity }, () => this.#answer(message, clientId));
        // A listing need not show the newest access times (vfs: fetcher.ts).
        return queue.request(() => this.#answer(message, clientId), message.request.kind === "directory");
      case "lists":
        return this.#lists.add(message);
      case "claim":
        return queue.request(() => this.#claim(this.#rules.held(message), clientId));
      case "standBy":
        throw this.#rules.standBy(clientId);
      case "redone":
        return queue.request(() => sharing.redone(clientId));
      case "resume":
        return queue.request(() => this.#resume(clientId));
      case "conflict":
        return this.#owner.onConflict(message);
      case "release":
        if (message.details?.isAhead === true) return sharing.release(clientId, this.#rules.held(message));
        return queue.request(() => {
          sharing.release(clientId, this.#rules.held(message));
          if (message.details !== undefined)
            this.#send({ type: "reply", id: releasedReplyId, errno: 0, leases: [], body: new Uint8Array(0) });
        });
      case "keep":
        return queue.request(() => sharing.leases.keep(clientId, message.leases));
      case "closed":
        // The client may have opened the file again, and unlinked it then.
        return queue.between(() => {
          this.#parts.unlinked.closed(clientId, message.ino);
          this.#reply(closedReplyId, { errno: 0, body: new Uint8Array(0) }, [], null);
        });
      case "cancel":
        // Its request may still be in the queue.
        return queue.request(() => {
          this.#cancels.get(message.id)?.();
          this.#cancels.delete(message.id);
        });
      case "flushed":
        return queue.request(() => this.flushes.answered(message.id));
      case "load":
        return this.load.answered(message.report);
      case "settled":
        return queue.request(() => this.#settled.resolve());
      default:
        return queue.request(() => this.#end(true));
    }
  }

  #claim(message: ClientMessage & { readonly type: "claim" }, clientId: ClientId): void {
    const isBack = this.#isBack;
    this.#isBack = false;
    this.#voidNumber = this.#parts.sharing.leases.lastNumber;
    this.#parts.sharing.claim(clientId, message, isBack, (leases, lostLocks) => this.#send({ type: "leased", leases, lostLocks }));
  }

  #resume(clientId: ClientId): void {
    if (this.isEnded) return;
    this.#owner.resume(clientId).then(
      () => this.#send({ type: "resumed" }),
      (reason: unknown) => this.drop(CfsError.from(reason)),
    );
  }

  /**
   * Resolves when the client has sent everything and it has been applied, or when the connection
   * ends.
   */
  farewell(): Promise<void> {
    if (this.#queue === null || this.isEnded) return Promise.resolve();
    this.#send({ type: "leaving" });
    this.#connection.flush();
    return this.#settled.promise;
  }

  #greeted(): [CommandQueue, ClientId] {
    if (this.#queue === null || this.#clientId === null)
      throw new CfsError("INVALID", "a session begins with hello, and goes on after the welcome");
    return [this.#queue, this.#clientId];
  }

  #answer(message: ClientMessage & { readonly type: "request" }, clientId: ClientId): void {
    if (tracing.tracer === null) this.#answerNow(message, clientId);
    else this.#traces.answering(message.id, this.#answerNow.bind(this, message, clientId));
  }

  #answerNow({ id, request }: ClientMessage & { readonly type: "request" }, clientId: ClientId): void {
    // Nobody would hear of a lease or a lock; the client asks again on its next connection.
    if (this.isEnded) return;
    let isAnswered = false;
    this.load.count(request.kind === "read" ? request.lengthBytes : 0, 0);
    const allowed = this.#rules.allowed(request);
    if (allowed instanceof CfsError) return this.#reply(id, { errno: allowed.errno, body: Buffer.from(allowed.text) }, [], null);
    const cancel = this.#parts.handler.answer(allowed, clientId, (reply, parts, release) => {
      isAnswered = true;
      this.#cancels.delete(id);
      // The shard is about to get another leader, and the client asks that one.
      if (request.kind === "grant" && leaderErrnos.includes(reply.errno)) this.drop(new CfsError("AGAIN", "the log did not take a grant"));
      this.#reply(id, reply, parts, release);
    });
    if (cancel !== null && !isAnswered) this.#cancels.set(id, cancel);
  }

  async #hello(message: Hello): Promise<void> {
    const { space } = this.#parts;
    this.#rules.greet(message);
    this.#clientId = message.clientId;
    this.load.version = message.version;
    this.#isBack = message.isReturning;
    this.#maySkip = message.isReturning;
    const { seq, rejections, isSuspended, servers, coordinator } = await this.#owner.admit(message);
    if (this.isEnded) return;
    this.#parts.sharing.leases.reaches.set(message.clientId, this.#rules.reach);
    this.#lastSeq = seq;
    this.#queue = this.#openQueue(message.clientId);
    // The welcome acknowledges too. It cannot wait, so it leaves out what has to wait.
    const isHeld = seq > message.durableSeq && (space.whenAcknowledgeable?.() ?? null) !== null;
    // Before the welcome, which says that everything up to `seq` is settled.
    for (const rejected of rejections) this.#send(rejected);
    this.tellQuotas();
    if (message.tellsVersion === true && this.#parts.others.isCoordinator) this.#send({ type: "askVersion" });
    this.#send(welcomeOf(this.#parts, message, { seq: isHeld ? message.durableSeq : seq, isSuspended }, this.#rules.tenant));
    if (isHeld) this.#durable(seq);
    if (servers.length > 1 && this.#parts.others.isCoordinator) this.tellServers(servers, coordinator);
  }

  #openQueue(clientId: ClientId): CommandQueue {
    const queue = new CommandQueue(this.#parts, clientId, {
      onDurable: (seq) => this.#durable(seq),
      onRejected: (seq, command, error) => this.#rejected(seq, command, error),
      onFailed: (error) => this.drop(this.#rules.standBy(clientId, error)),
      spanOf: (firstSeq, lastSeq) => this.#traces.spanOf(firstSeq, lastSeq),
    });
    queue.onRoom = () => {
      if (!this.#isPaused || queue.queuedBytes >= queuedBytesMax / 2) return;
      this.#isPaused = false;
      this.#heardMs = this.#parts.clock.monotonicMs();
      this.#connection.resume();
    };
    return queue;
  }

  #rejected(seq: number, command: ClientCommand, { errno, text }: CfsError): void {
    this.#parts.logger.warn("a command was rejected", { seq, command: command.type, reason: text });
    const rejected: Rejected = { type: "rejected", seq, errno, ino: "ino" in command ? command.ino : 0, message: text };
    this.#owner.onRejected(rejected);
    this.#send(rejected);
  }

  #command(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
    const [queue, clientId] = this.#greeted();
    mustBeOfClient(command);
    mustFitRules(this.#parts.shards, command);
    if (seq <= this.#lastSeq) {
      // Sent again after a reconnect, though it had arrived.
      if (payload) this.#parts.pool.release(payload);
      return;
    }
    this.#mustBeNext(seq, command);
    mustFitPayload(seq, command, payload);
    this.#lastSeq = seq;
    this.#count(seq, command.type, payload?.length ?? 0);
    this.#traces.command(seq, command, payload?.length ?? 0);
    queue.command(seq, command, payload, this.#rules.refusalOf(command, clientId, queue));
  }

  #mustBeNext(seq: number, command: ClientCommand): void {
    const { shards, others } = this.#parts;
    logAt(shards, homeShardOf(command, shards.list.length));
    // The numbers in between may have gone to other servers.
    if (seq <= this.#lastSeq || (seq !== this.#lastSeq + 1 && !this.#maySkip && others.map.others.length === 0))
      throw new CfsError("INVALID", `command ${seq} came after command ${this.#lastSeq}`);
  }

  /** The replies for a batch of segments share one message, because the mount waits for all. */
  #allotment(id: number, request: AllotmentRequest): void {
    const allowed = this.#rules.allowed(request);
    if (allowed instanceof CfsError) return this.#reply(id, { errno: allowed.errno, body: Buffer.from(allowed.text) }, [], null);
    const answer = this.#traces.answering(id, () => this.#allotments.answer(request));
    answer.then(
      (body) => {
        this.#traces.answered(id, 0);
        this.#send({ type: "reply", id, errno: 0, leases: [], body });
      },
      (reason: unknown) => {
        const { errno, text } = CfsError.from(reason);
        this.#reply(id, { errno, body: Buffer.from(text) }, [], null);
      },
    );
  }

  #packed({ token, writes }: PackedMessage): void {
    const [queue, clientId] = this.#greeted();
    for (const { seq, command } of writes) {
      this.#mustBeNext(seq, command);
      // The mount connects again and sends the payloads. Then each write gets its own answer.
      if (this.#rules.refusalOf(command, clientId, queue) !== null) throw new CfsError("AGAIN", `write ${seq} is not permitted`);
      this.#lastSeq = seq;
      this.#count(seq, command.type, command.lengthBytes);
    }
    this.#traces.packed(writes);
    queue.packed(writes, () => this.#allotments.take(token, writes));
  }

  /** The time to durability is taken of one command at a time: a sample, for almost nothing. */
  #count(seq: number, kind: string, payloadBytes: number): void {
    const { figures, clock } = this.#parts;
    figures.countOperation(kind);
    figures.bytesWritten += payloadBytes;
    this.load.count(0, payloadBytes);
    if (this.#timedSeq !== 0) return;
    this.#timedSeq = seq;
    this.#timedMs = clock.monotonicMs();
  }

  #durable(seq: number): void {
    this.durableSeq = seq;
    const { figures, clock, space } = this.#parts;
    if (this.#timedSeq !== 0 && seq >= this.#timedSeq) {
      figures.commit.observeMs(clock.monotonicMs() - this.#timedMs);
      this.#timedSeq = 0;
    }
    const held = space.whenAcknowledgeable?.() ?? null;
    if (held === null) return this.#acknowledge(seq);
    const acknowledge = (): void => this.#acknowledge(seq);
    held.then(acknowledge, acknowledge);
  }

  #acknowledge(seq: number): void {
    if (seq < this.#acknowledgedSeq) return;
    this.#acknowledgedSeq = seq;
    this.#traces.acknowledged(seq);
    const { space } = this.#parts;
    this.#send({ type: "progress", durableSeq: seq, availableBytes: space.windowBytes ?? space.availableBytes });
  }

  tellQuotas(): void {
    const news = this.#queue === null ? null : this.#rules.quotaNews;
    if (news !== null) this.recall({ type: "quotas", ...news });
  }

  tellServers(all: readonly string[], coordinator: string): void {
    this.#send({ type: "servers", serving: coordinator, all });
  }

  /** For a message that somebody waits for. */
  recall(message: ServerMessage): void {
    this.#send(message);
    if (!this.isEnded) this.#connection.flush();
  }

  #reply(id: number, { errno, body, leases = [] }: ReplyBody, parts: readonly Uint8Array[], release: (() => void) | null): void {
    if (this.isEnded) {
      release?.();
      return;
    }
    this.#traces.answered(id, errno);
    const valid = leases.length === 0 ? leases : leases.filter(({ number }) => number > this.#voidNumber);
    this.#transmit(encodeServerMessage({ type: "reply", id, errno, leases: valid, body }), parts, release);
    if (++this.#replyCount % repliesPerMessage === 0) this.#connection.flush();
  }

  #send(message: ServerMessage): void {
    if (!this.isEnded) this.#transmit(encodeServerMessage(message), [], null);
  }

  /**
   * A client that does not read what it asked for, or is just going, loses its connection; nothing
   * is thrown at whoever had an answer.
   */
  #transmit(head: Uint8Array, payload: readonly Uint8Array[], release: (() => void) | null): void {
    try {
      if (release) this.#connection.send({ head, payload }, release);
      else this.#connection.send({ head, payload });
    } catch (reason) {
      release?.();
      this.#parts.logger.warn("the send queue of a client is full, closing its connection", {
        peer: this.peer,
        reason: CfsError.from(reason).message,
      });
      this.#end(false);
    }
  }

  /** Tells the client why, and closes. */
  drop(error: CfsError): void {
    this.#owner.onDropped(error.message);
    this.#send({ type: "rejected", seq: 0, errno: error.errno, ino: 0, message: error.text });
    this.#end(false);
  }

  #end(isGoodbye: boolean): void {
    if (this.isEnded) return;
    this.isEnded = true;
    this.#settled.resolve();
    this.flushes.end();
    this.#traces.end();
    this.#drained = this.#finish(isGoodbye);
    this.#closed = this.#drained.then(() => this.#connection.close()).then(() => this.#owner.onClosed());
  }

  async #finish(isGoodbye: boolean): Promise<void> {
    for (const cancel of this.#cancels.values()) cancel();
    this.#cancels.clear();
    this.#allotments.close();
    await this.#queue?.close();
    this.#owner.onEnded(isGoodbye);
  }

  /** Tells the client why, and resolves when nothing of this connection is under way any more. */
  async fenced(error: CfsError): Promise<void> {
    if (!this.isEnded) this.drop(error);
    await this.#drained;
  }

  async close(): Promise<void> {
    this.#end(false);
    await this.#closed;
  }
}
