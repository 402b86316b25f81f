/**
 * Sessions over shards that do not change, and that are opened when a mount first needs them.
 *
 * Invariant: no mount gets a lease to write. So its programs get EROFS, and it sends no command.
 */
import { CfsError, isLeaseToWrite, tenantIdOf } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Random } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import type { KvState, Placement } from "@cfs/namespace";
import type { Connection } from "@cfs/rpc";
import { encodeServerMessage } from "../format/server-format.ts";
import { decodeClientMessage, mustKnowVersion } from "../format/session-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage, Request } from "../format/session-format.ts";
import type { FileReader, FindSnapshots } from "./ports.ts";
import { sendError } from "./replies.ts";
import type { SendReply } from "./replies.ts";
import { RequestHandler } from "./request-handler.ts";
import type { RequestLog } from "./request-handler.ts";
import { squashedTo } from "./root-squash.ts";
import { sessionsMax } from "./active-session.ts";
import { Sharing } from "./sharing.ts";

export interface ReadableShard extends FileReader {
  readonly state: KvState;
}

export interface ReadOnlySessionsParts {
  readonly clusterId: string;
  readonly placement: Placement;
  readonly open: (shard: number) => Promise<ReadableShard>;
  readonly findSnapshots?: FindSnapshots;
  readonly clock: Clock;
  readonly random: Random;
}

type Message<Type> = ClientMessage & { readonly type: Type };

/** With no free space a mount would answer ENOSPC before it asks for a lease. */
const availableBytes = 2 ** 30;
const nothing = (): void => undefined;

function refuse(): never {
  throw new CfsError("READ_ONLY", "the file system is read-only until its restore has ended");
}

export class ReadOnlySessions {
  readonly #parts: ReadOnlySessionsParts;
  readonly #sharing = new Sharing();
  readonly #handler: RequestHandler;
  readonly #shards: ((RequestLog & FileReader) | null)[];
  readonly #clients = new Set<ClientId>();
  /** Null before the hello. */
  readonly #connections = new Map<Connection, ClientId | null>();
  #isClosed = false;

  constructor(parts: ReadOnlySessionsParts) {
    const { placement } = parts;
    this.#parts = parts;
    this.#shards = Array.from({ length: placement.shardCount }, () => null);
    this.#sharing.leases.isReadOnly = true;
    this.#handler = new RequestHandler({
      ...parts,
      shards: { placement, list: this.#shards },
      sharing: this.#sharing,
      reader: { read: async (ino, ...range) => (await this.#shardOf(ino)).read(ino, ...range) },
      space: { availableBytes: 0, report: { freeBytes: 0 }, isVague: false, refresh: () => Promise.resolve(), spend: nothing },
      figures: { bytesRead: 0, bytesWritten: 0, read: { observeMs: nothing }, countOperation: nothing },
    });
  }

  get clientIds(): ClientId[] {
    return [...this.#clients];
  }

  accept(connection: Connection): void {
    if (this.#isClosed) return this.hangUp(connection);
    this.#connections.set(connection, null);
    connection.onClosed = () => void this.#connections.delete(connection);
    connection.onFrames = (frames) => {
      try {
        for (const { head } of frames) this.#take(connection, decodeClientMessage(head));
      } catch (reason) {
        const { errno, text } = CfsError.from(reason);
        this.#send(connection, { type: "rejected", seq: 0, errno, ino: 0, message: text });
        this.hangUp(connection);
      }
    };
  }

  #take(connection: Connection, message: ClientMessage): void {
    const clientId = this.#connections.get(connection);
    if (clientId === undefined) return;
    if (message.type === "ping") this.#send(connection, { type: "pong", sentMs: message.sentMs });
    else if (message.type === "hello") this.#welcome(connection, message);
    else if (clientId === null) throw new CfsError("INVALID", "a session begins with hello");
    else if (message.type === "request") this.#answer(connection, clientId, message);
    else if (message.type === "claim")
      this.#sharing.leases.claim(clientId, message.leases, (leases) => this.#send(connection, { type: "leased", leases, lostLocks: [] }));
    else if (message.type === "release") this.#sharing.leases.release(clientId, message.lease);
    else if (message.type === "command") refuse();
    else if (message.type === "goodbye") {
      this.#clients.delete(clientId);
      this.#sharing.drop(clientId);
      this.hangUp(connection);
    }
  }

  #welcome(connection: Connection, { version, clientId, isReturning, isAlone }: Message<"hello">): void {
    const { clusterId, placement } = this.#parts;
    mustKnowVersion(version);
    if (isReturning && !this.#clients.has(clientId))
      throw new CfsError("STALE_HANDLE", "the file system is being restored from its bucket");
    // Nothing here would confine it.
    if (tenantIdOf(connection.identity?.grants) !== "") throw new CfsError("BUSY", "a restore serves no tenant; mount after its end");
    if (squashedTo(connection.identity) !== null || isAlone || (!isReturning && this.#clients.size >= sessionsMax))
      throw new CfsError("BUSY", `a restore serves only ${sessionsMax} mounts, with the grant root and without a write-back cache`);
    this.#clients.add(clientId);
    this.#connections.set(connection, clientId);
    const map = { epoch: 0, others: [], servers: [] };
    this.#send(connection, {
      type: "welcome",
      version,
      clusterId,
      seq: 0,
      availableBytes,
      placement,
      map,
      isSuspended: false,
      applied: [],
    });
  }

  #answer(connection: Connection, clientId: ClientId, { id, request }: Message<"request">): void {
    const send: SendReply = ({ errno, body, leases = [] }, payload, release) =>
      this.#send(connection, { type: "reply", id, errno, leases, body }, payload, release ?? nothing);
    this.#prepare(request).then(
      () => this.#connections.has(connection) && this.#handler.answer(request, clientId, send),
      (reason: unknown) => sendError(send, reason),
    );
  }

  async #prepare(request: Request): Promise<void> {
    if (isForChange(request)) refuse();
    if (request.kind === "view") await this.#prepare(request.request);
    if ("ino" in request) await this.#shardOf(request.ino);
    if ("parent" in request) await this.#shardOf(request.parent);
  }

  async #shardOf(ino: InodeNumber): Promise<FileReader> {
    const shard = shardOf(ino, this.#shards.length);
    return (this.#shards[shard] ??= { ...(await this.#parts.open(shard)), run: refuse, commit: refuse, whenUnlocked: () => null });
  }

  #send(connection: Connection, message: ServerMessage, payload: readonly Uint8Array[] = [], release = nothing): void {
    try {
      connection.send({ head: encodeServerMessage(message), payload }, release);
    } catch {
      // The connection is closed or full. The mount asks again on its next one.
      release();
      this.hangUp(connection);
    }
  }

  hangUp(connection: Connection): void {
    this.#connections.delete(connection);
    connection.close().catch(nothing);
  }

  close(): void {
    this.#isClosed = true;
    for (const connection of this.#connections.keys()) this.hangUp(connection);
  }
}

/** Locks to read never wait for each other. */
function isForChange(request: Request): boolean {
  if (request.kind === "lease") return request.leases.some(({ mode }) => mode === "write");
  // This also refuses delegations, which this server could not recall.
  if (request.kind === "lock") return request.lock.type === "write" && request.lock.action !== "unlock" && request.lock.action !== "test";
  return request.kind === "grant" || ("lease" in request && isLeaseToWrite(request.lease));
}
