/**
 * One connection of a client: greets it, hands its messages on in order, and ends.
 *
 * Invariant: a release of a lease counts when everything that the client sent before it has been
 * applied, unless it says that it is ahead.
 */
import { assert, CfsError, tenantIdOf } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { Connection, ReceivedFrame } from "@cfs/rpc";
import { isEarlierMount } from "../earlier/earlier-mounts.ts";
import type { AdaptedLink, MountAdapter } from "../earlier/mount-adapter.ts";
import { ListsAhead } from "../format/long-lists.ts";
import { orphansReply } from "../format/orphans-format.ts";
import { closedReplyId, releasedReplyId } from "../format/reply-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import { decodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage, Hello } from "../format/session-format.ts";
import { PacedConnection } from "../rates/paced-connection.ts";
import { Allotments } from "./allotments.ts";
import { CarriedPlans } from "./carried-plans.ts";
import { WriterQuestions } from "./writer-questions.ts";
import { Flushes } from "./flushes.ts";
import { LinkCommands } from "./link-commands.ts";
import { LinkLoad } from "./link-load.ts";
import type { LinkOwner, Notice, OpenLink, Rejected, SessionLinkParts } from "./link-owner.ts";
import { LinkRequests } from "./link-requests.ts";
import { LinkRules } from "./link-rules.ts";
import { LinkShards } from "./link-shards.ts";
import { LinkTraces } from "./link-traces.ts";
import { LinkWire } from "./link-wire.ts";
import { welcomeOf } from "./welcome.ts";

/** What a connection has from its welcome on. */
interface Welcomed {
  readonly clientId: ClientId;
  readonly commands: LinkCommands;
  readonly requests: LinkRequests;
}

export class SessionLink {
  readonly peer: string;
  /** Whose certificate it has shown, and of which tenant. Empty without one. */
  readonly certificate: string;
  readonly tenantId: string;
  readonly #parts: SessionLinkParts;
  readonly #connection: Connection;
  readonly #wire: LinkWire;
  readonly #owner: LinkOwner;
  readonly #rules: LinkRules;
  readonly #traces: LinkTraces;
  readonly shards: LinkShards;
  /** They leave together with the next pong. */
  owesRoutes = false;
  #tellsVersion = false;
  readonly #lists: ListsAhead = new ListsAhead();
  readonly flushes: Flushes = new Flushes((message) => this.recall(message));
  readonly #writers: WriterQuestions = new WriterQuestions((message) => this.recall(message));
  readonly load: LinkLoad = new LinkLoad((message) => this.#wire.send(message));
  /** Its hello has come. */
  #isGreeted = false;
  #clientId: ClientId | null = null;
  #welcomed: Welcomed | null = null;
  readonly #settled: PromiseWithResolvers<void> = Promise.withResolvers<void>();
  /** The client is greeting other servers, or it has closed this connection to connect again. */
  isConnecting = true;
  /** The connection has ended by silence, so the machine of the client may be gone. */
  hasTimedOut = false;
  /** After the end: no command is under way. The close can take seconds longer on a dead link. */
  #drained: Promise<void> = Promise.resolve();
  #closed: Promise<void> = Promise.resolve();

  constructor(parts: SessionLinkParts, connection: Connection, owner: LinkOwner) {
    this.#parts = parts;
    this.#connection = connection;
    this.#owner = owner;
    this.peer = connection.peer;
    this.certificate = connection.identity?.id ?? "";
    this.tenantId = tenantIdOf(connection.identity?.grants);
    this.#traces = new LinkTraces(parts.shards);
    this.shards = new LinkShards(parts.shards);
    this.#rules = new LinkRules(parts, connection.identity);
    this.#wire = new LinkWire(parts, connection, () => this.#end(false));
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

  get heardMs(): number {
    return this.#wire.heardMs;
  }

  get isEnded(): boolean {
    return this.#wire.isEnded;
  }

  get clientId(): ClientId | null {
    return this.#clientId;
  }

  #receive(frames: readonly ReceivedFrame[]): void {
    this.#wire.noteHeard();
    for (const frame of frames) {
      const payload = frame.payload.length > 0 ? frame.payload : null;
      try {
        if (this.isEnded) throw new CfsError("INVALID", "the session has ended");
        this.#traces.takes(frame.head);
        const sent = decodeClientMessage(frame.head);
        const message = sent.type === "claim" || sent.type === "release" ? this.#lists.join(sent) : sent;
        // The version comes while the client still greets other servers.
        if (message.type !== "version") this.isConnecting = message.type === "hello";
        if (this.#wire.adapter === null) this.#take(message, payload);
        else this.#wire.adapter.take(message, payload, frame.head);
      } catch (reason) {
        this.#refuse(reason, payload);
      }
    }
    this.#wire.endFrames(this.#welcomed?.commands.queue.queuedBytes ?? 0);
  }

  #refuse(reason: unknown, payload: Uint8Array | null): void {
    if (payload) this.#parts.pool.release(payload);
    if (!this.isEnded) this.drop(CfsError.from(reason));
  }

  /** Null for a mount that knows routes, and after the end. */
  get adapter(): MountAdapter | null {
    return this.isEnded ? null : this.#wire.adapter;
  }

  get #adapted(): AdaptedLink {
    return {
      pass: (message, payload) => {
        try {
          if (this.isEnded) throw new CfsError("INVALID", "the session has ended");
          this.#take(message, payload);
        } catch (reason) {
          this.#refuse(reason, payload);
        }
      },
      inOrder: (work) => this.#greeted().commands.queue.request(() => (this.isEnded ? undefined : work())),
      onRoom: () => this.#wire.resumeIfRoom(this.#greeted().commands.queue.queuedBytes),
      end: () => this.end(),
    };
  }

  #take(message: ClientMessage, payload: Uint8Array | null): void {
    this.shards.take(message);
    if (message.type === "command") return this.#command(message.seq, message.command as ClientCommand, payload);
    if (payload) throw new CfsError("INVALID", `a ${message.type} has no payload`);
    if (message.type === "hello") {
      if (this.#isGreeted) throw new CfsError("INVALID", "a second hello on one connection");
      this.#isGreeted = true;
      this.#hello(message).catch((reason: unknown) => this.drop(CfsError.from(reason)));
    } else if (message.type === "ping") {
      this.#wire.answerPing(message.sentMs);
      this.#welcomed?.commands.reportShrunkSpace();
      if (this.owesRoutes) this.tellRoutes();
    } else if (message.type === "version" || message.type === "died" || message.type === "stuck") this.#notice(message);
    else if (message.type === "cache") this.load.cache = message.report;
    else if (message.type === "front") this.load.front = { ...message.report, atMs: this.#parts.clock.monotonicMs() };
    else this.#inOrder(message);
  }

  #takeAfter(afterSeq: number, message: ClientMessage): boolean {
    if (this.isEnded || this.#greeted().commands.lastSeq !== afterSeq) return false;
    this.#traces.takes(null);
    this.#adapted.pass(message, null);
    return !this.isEnded;
  }

  #command(seq: number, command: ClientCommand, payload: Uint8Array | null): void {
    this.#noteMade(command);
    this.#greeted().commands.take(seq, command, payload);
  }

  #noteMade(command: ClientCommand): void {
    const made = command.type === "makeNode" ? command.ino : command.type === "rename" ? command.whiteout : 0;
    if (made !== 0) this.shards.noteMade(this.#parts.sharing, this.#greeted().clientId, made);
  }

  #notice(notice: Notice): void {
    this.#owner.onNotice(notice);
    if (notice.type === "died") this.#end(false);
  }

  #inOrder(message: Exclude<ClientMessage, Notice | { readonly type: "hello" | "command" | "ping" | "cache" | "front" }>): void {
    const { clientId, commands, requests } = this.#greeted();
    const { queue } = commands;
    const { sharing } = this.#parts;
    const isHeldBack = this.#rules.holdsBack(message, queue);
    switch (message.type) {
      case "packed":
        for (const { command } of message.members) this.#noteMade(command);
        return commands.takePacked(message);
      case "request":
        return requests.take(message, isHeldBack);
      case "lists":
        return this.#lists.add(message);
      case "claim": {
        const record = this.shards.recording(message, clientId);
        if (record !== null) queue.waitFor(record);
        return queue.request(() => this.#claim(this.#rules.held(message), clientId));
      }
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
          if (this.isEnded) return;
          sharing.release(clientId, this.#rules.held(message));
          if (message.details !== undefined)
            this.#wire.send({ type: "reply", id: releasedReplyId, errno: 0, leases: [], body: new Uint8Array(0) });
        });
      case "keep":
        return queue.request(() => sharing.leases.keep(clientId, message.leases));
      case "closed":
        // The client may have opened the file again, and unlinked it then.
        return queue.between(() => {
          this.#parts.unlinked.closed(clientId, message.ino);
          requests.reply(closedReplyId, { errno: 0, body: new Uint8Array(0) }, [], null);
        });
      case "cancel":
        requests.endLoading(message.id);
        // Its request may still be in the queue.
        return queue.request(() => requests.cancel(message.id));
      case "flushed":
        return queue.request(() => this.flushes.answered(message.id));
      case "writer":
        return this.#writers.answered(message.id, message.sinceMs);
      case "load":
        return this.load.answered(message.report);
      case "settled":
        return queue.request(() => this.#settled.resolve());
      default:
        return queue.request(() => this.#end(true));
    }
  }

  #claim(message: ClientMessage & { readonly type: "claim" }, clientId: ClientId): void {
    if (this.isEnded) return;
    const { claimed } = this.shards;
    this.#parts.sharing.orphanAskers.set(clientId, (inos) => this.recall(orphansReply(inos)));
    this.#parts.sharing.writerQuestions.set(clientId, this.#writers);
    const shards = message.scope?.shards ?? [];
    assert(
      shards.every((shard) => this.#parts.shards.list[shard] !== null),
      "a connection ends with each shard that it has named",
    );
    // The leases of the mount have ended on this connection. Its locks are as they were.
    const isRepeated = shards.some((shard) => claimed.has(shard));
    if (isRepeated) this.#greeted().requests.voidLeasesUpTo(this.#parts.sharing.leases.lastNumber);
    for (const shard of shards) claimed.add(shard);
    this.#parts.sharing.claim(clientId, message, !isRepeated, (leases, lostLocks) =>
      this.#wire.send({ type: "leased", leases, lostLocks, shards }),
    );
  }

  #resume(clientId: ClientId): void {
    if (this.isEnded) return;
    this.#owner.resume(clientId).then(
      () => this.#wire.send({ type: "resumed" }),
      (reason: unknown) => this.drop(CfsError.from(reason)),
    );
  }

  /**
   * Resolves when the client has sent everything and it has been applied, or when the connection
   * ends.
   */
  farewell(): Promise<void> {
    if (this.#welcomed === null || this.isEnded) return Promise.resolve();
    this.#wire.send({ type: "leaving" });
    this.#connection.flush();
    return this.#settled.promise;
  }

  #greeted(): Welcomed {
    if (this.#welcomed === null) throw new CfsError("INVALID", "a session begins with hello, and goes on after the welcome");
    return this.#welcomed;
  }

  async #hello(message: Hello): Promise<void> {
    this.#rules.greet(message);
    this.#clientId = message.clientId;
    this.load.version = message.version;
    if (isEarlierMount(message)) this.#wire.adapter = await this.#parts.earlierMounts.adapt(this.#adapted, message);
    if (this.isEnded) return;
    const { rejections, isSuspended, servers, coordinator } = await this.#owner.admit(message);
    if (this.isEnded) return;
    // The client could say nothing while it waited for its admission.
    this.#wire.noteHeard();
    this.#parts.sharing.leases.reaches.set(message.clientId, this.#rules.reach);
    assert(this.#welcomed === null, "a connection is welcomed once");
    this.#welcomed = this.#open(message);
    for (const rejected of rejections) this.#wire.send(rejected);
    this.#tellsVersion = message.tellsVersion === true;
    this.tellRoutes();
    this.greetAsCoordinator();
    this.#wire.send(welcomeOf(this.#parts, message, isSuspended, this.#rules.tenant));
    if (servers.length > 1 && this.#parts.others.isCoordinator) this.tellServers(servers, coordinator);
  }

  #open({ clientId, durableSeq, sharesWork }: Hello): Welcomed {
    const link: OpenLink = {
      clientId,
      isEarlier: sharesWork !== true,
      wire: this.#wire,
      rules: this.#rules,
      traces: this.#traces,
      load: this.load,
      allotments: new Allotments(this.#parts, this.peer, (afterSeq, message) => this.#takeAfter(afterSeq, message)),
      drop: (error) => this.drop(error),
      onRejected: (seq, command, error) => this.#rejected(seq, command, error),
    };
    const commands = new LinkCommands(this.#parts, link, durableSeq);
    const mayPlan = (): boolean => !(this.#connection instanceof PacedConnection) || this.#connection.mayPlan;
    const plans = new CarriedPlans(this.#parts, { rules: this.#rules, mayPlan });
    return { clientId, commands, requests: new LinkRequests(this.#parts.handler, link, commands, plans) };
  }

  #rejected(seq: number, command: ClientCommand, { errno, text }: CfsError): void {
    this.#parts.logger.warn("a command was rejected", { seq, command: command.type, reason: text });
    const rejected: Rejected = { type: "rejected", seq, errno, ino: "ino" in command ? command.ino : 0, message: text };
    this.#owner.onRejected(rejected);
    this.#wire.send(rejected);
  }

  greetAsCoordinator(): void {
    this.tellQuotas();
    if (this.#tellsVersion && this.#parts.others.isCoordinator) this.#wire.send({ type: "askVersion" });
  }

  tellRoutes(): void {
    const { others, shards } = this.#parts;
    if (this.#welcomed === null) return;
    this.owesRoutes = false;
    const served: number[] = [];
    shards.list.forEach((log, shard) => log !== null && served.push(shard));
    this.#wire.send({ type: "routes", map: others.map, coordinator: others.coordinator, served });
  }

  summon(shards: readonly number[]): void {
    if (this.#welcomed !== null) this.recall({ type: "summon", shards });
  }

  tellQuotas(): void {
    const news = this.#welcomed === null ? null : this.#rules.quotaNews;
    if (news !== null) this.recall({ type: "quotas", ...news });
  }

  tellServers(all: readonly string[], coordinator: string): void {
    this.#wire.send({ type: "servers", serving: coordinator, all });
  }

  /** For a message that somebody waits for. */
  recall(message: ServerMessage): void {
    this.#wire.send(message);
    if (!this.isEnded) this.#connection.flush();
  }

  /** Tells the client why, and closes. */
  drop(error: CfsError): void {
    this.#owner.onDropped(error.message);
    this.#wire.send({ type: "rejected", seq: 0, errno: error.errno, ino: 0, message: error.text });
    this.#end(false);
  }

  /** Closes, and expects the client to connect again. */
  end(): void {
    if (!this.isEnded) this.isConnecting = true;
    this.#end(false);
  }

  #end(isGoodbye: boolean): void {
    if (this.isEnded) return;
    this.#wire.end();
    for (const payload of this.#wire.adapter?.close() ?? []) this.#parts.pool.release(payload);
    this.#settled.resolve();
    this.flushes.end();
    this.#traces.end();
    this.#drained = this.#finish(isGoodbye);
    this.#closed = this.#drained.then(() => this.#connection.close()).then(() => this.#owner.onClosed());
  }

  async #finish(isGoodbye: boolean): Promise<void> {
    this.#welcomed?.requests.close();
    await this.#welcomed?.commands.queue.close();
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
