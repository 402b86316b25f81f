/**
 * One session with a MemoryServer: the requests of the real one, handled in order, a little later
 * than they were made.
 *
 * What has not been answered (requests) or is not durable (commands) stays in `#pending` in its
 * order, and is sent again after a reconnect. Everything is handled from a microtask, so nothing is
 * ever answered inside the call.
 */
import { assert, CfsError } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, Recall, ReleaseDetails } from "@cfs/core";
import type { ClientCommand, Placement } from "@cfs/namespace";
import type { Request } from "@cfs/session";
import { SessionQueries } from "@cfs/session/client";
import type { Answer } from "@cfs/session/client";
import type { Remote, RemoteListener, VfsWait } from "@cfs/vfs";
import type { MemoryServer } from "./memory-server.ts";

interface PendingCommand {
  readonly kind: "command";
  readonly seq: number;
  readonly command: ClientCommand;
  readonly payload: readonly Uint8Array[];
  readonly release: (() => void) | null;
}

interface PendingRequest {
  readonly kind: "request";
  readonly request: Request;
  readonly resolve: (answer: Answer) => void;
  readonly reject: (reason: CfsError) => void;
  /** Ends its wait in the server. */
  cancel: (() => void) | null;
}

/** A message that nobody waits for. */
interface PendingNote {
  readonly kind: "note";
  readonly run: () => void;
}

type Pending = PendingCommand | PendingRequest | PendingNote;

export class MemoryRemote extends SessionQueries implements Remote {
  listener: RemoteListener | null = null;
  /** Round trips, by kind of request. */
  readonly calls: Map<string, number> = new Map();
  clientId: ClientId;
  sharesWork: boolean = true;
  readonly #server: MemoryServer;
  /** Not answered or not durable yet, in order. */
  readonly #pending: Set<Pending> = new Set();
  /** Not handled by the server since the last (re)connect. */
  #unsent: Pending[] = [];
  /** Counts connections: the answers to what came by an older one are lost. */
  #connection = 0;
  #lastSeq = 0;
  #isPaused = false;
  #isPumping = false;
  #isClosed = false;

  constructor(server: MemoryServer, clientId: ClientId) {
    super(() => undefined);
    this.#server = server;
    this.clientId = clientId;
  }

  get placement(): Placement {
    return this.#server.options.placement;
  }

  get callCount(): number {
    return [...this.calls.values()].reduce((sum, count) => sum + count, 0);
  }

  /** The server does not answer. */
  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#wake();
  }

  /** Everything goes out at once here. */
  hurry(): void {}

  submit(seq: number, command: ClientCommand, payload: readonly Uint8Array[], release: (() => void) | null): void {
    assert(seq === this.#lastSeq + 1, "commands are numbered without a gap");
    assert(!this.#isClosed, "a closed session takes no commands");
    this.#lastSeq = seq;
    this.#send({ kind: "command", seq, command, payload, release });
  }

  protected ask(request: Request, wait?: VfsWait): Promise<Answer> {
    this.calls.set(request.kind, (this.calls.get(request.kind) ?? 0) + 1);
    return new Promise((resolve, reject) => {
      if (this.#isClosed) return reject(new CfsError("IO", "the session is closed"));
      if (wait?.isInterrupted === true) return reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
      const item: PendingRequest = { kind: "request", request, resolve, reject, cancel: null };
      if (wait !== undefined) wait.onInterrupt = () => this.#interrupt(item);
      this.#send(item);
    });
  }

  #interrupt(item: PendingRequest): void {
    item.cancel?.();
    if (this.#pending.delete(item)) item.reject(new CfsError("INTERRUPTED", "the operation was interrupted"));
  }

  keepLeases(leases: readonly GrantedLease[]): void {
    this.#note(() => this.#server.sharing.leases.keep(this.clientId, leases));
  }

  releaseLease(lease: GrantedLease, openFiles: readonly InodeNumber[], details: ReleaseDetails = { kept: [], isAhead: false }): void {
    this.#note(() => this.#server.sharing.release(this.clientId, { type: "release", lease, openFiles, details }));
  }

  closed(ino: InodeNumber): void {
    this.#note(() => this.#server.unlinked.closed(this.clientId, ino));
  }

  /** Called by the server. */
  recalled(lease: Recall): void {
    this.listener?.onRecall(lease);
  }

  /** Ends the session; what was not sent is lost. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#dropPending(new CfsError("IO", "the session is closed"));
    this.#server.disconnected(this);
    await this.#server.endSession(this.clientId);
  }

  /** Called by the server. */
  noteDurable(): void {
    const durableSeq = this.#server.durableSeqOf(this.clientId);
    for (const item of this.#pending) {
      if (item.kind !== "command") continue;
      if (item.seq > durableSeq) break;
      this.#pending.delete(item);
      item.release?.();
    }
    this.listener?.onProgress({ durableSeq, availableBytes: this.#server.availableBytes });
  }

  /** Called by the server after a crash: everything unanswered is sent again, in its order. */
  reconnect(): void {
    this.noteDurable();
    this.#disconnect();
    this.#unsent = [...this.#pending];
    this.#wake();
  }

  /** Called by the server: a new session, and everything of the old one is void. */
  sessionLost(clientId: ClientId, message: string): void {
    this.clientId = clientId;
    this.#lastSeq = 0;
    this.#dropPending(new CfsError("STALE_HANDLE", message));
    this.listener?.onSessionLost(message);
  }

  /** Nobody hears the answers to what was sent before. */
  #disconnect(): void {
    this.#connection++;
    this.#unsent = [];
    for (const item of this.#pending) if (item.kind === "request") item.cancel?.();
  }

  #dropPending(reason: CfsError): void {
    this.#disconnect();
    const pending = [...this.#pending];
    this.#pending.clear();
    for (const item of pending) {
      if (item.kind === "request") item.reject(reason);
      else if (item.kind === "command") item.release?.();
    }
  }

  #note(run: () => void): void {
    this.#send({ kind: "note", run });
  }

  #send(item: Pending): void {
    this.#pending.add(item);
    this.#unsent.push(item);
    this.#wake();
  }

  #wake(): void {
    if (this.#isPumping || this.#isPaused || this.#isClosed) return;
    this.#isPumping = true;
    queueMicrotask(() => this.#pump());
  }

  #pump(): void {
    let hasRun = false;
    while (!this.#isPaused) {
      const item = this.#unsent.shift();
      if (item === undefined) break;
      if (!this.#pending.has(item)) continue;
      hasRun ||= item.kind === "command";
      this.#handle(item);
    }
    this.#isPumping = false;
    if (hasRun && this.#server.options.isDurableAtOnce) this.#server.makeDurable();
  }

  #handle(item: Pending): void {
    if (item.kind === "request") return this.#answer(item);
    if (item.kind === "note") {
      this.#pending.delete(item);
      return item.run();
    }
    const errno = this.#server.submit(this.clientId, item.seq, item.command, item.payload);
    const ino = "ino" in item.command ? item.command.ino : 0;
    if (errno !== 0) this.listener?.onRejected({ seq: item.seq, errno, message: "refused by the server", ino });
  }

  #answer(item: PendingRequest): void {
    const connection = this.#connection;
    const { request } = item;
    item.cancel = this.#server.handler.answer(request, this.clientId, ({ errno, body, leases = [] }, parts, release) => {
      const payload = Buffer.concat(parts);
      release?.();
      if (connection !== this.#connection || !this.#pending.delete(item)) return;
      if (leases.length > 0) this.listener?.onLeases(leases, request.kind === "grant");
      if (errno === 0) item.resolve({ body, payload });
      else item.reject(CfsError.fromErrno(errno, Buffer.from(body).toString("utf8")));
    });
  }
}
