/** The requests of a mount that have no answer yet. Each can be sent again on a new connection. */
import { CfsError, ChurnMap, currentSpan, spanning, tracing, withinSpan } from "@cfs/core";
import type { Span } from "@cfs/core";
import type { VfsWait } from "@cfs/vfs";
import type { ServerMessage } from "../format/server-format.ts";
import type { Request } from "../format/session-format.ts";
import type { Answer } from "./session-queries.ts";
import { placeOf } from "../format/request-place.ts";

interface Waiting {
  readonly request: Request;
  readonly wait: VfsWait | undefined;
  readonly span: Span | null;
  /** It has left on the present connections. */
  isSent: boolean;
  resolve(answer: Answer): void;
  reject(reason: unknown): void;
}

export interface WaitingRequestsParts {
  /** Returns false if the request cannot leave now. `sendRest` offers it again. */
  readonly send: (id: number, request: Request) => boolean;
  /** Asks the server to give up a request that it has. */
  readonly cancel: (id: number, request: Request) => void;
  /** Takes back the memory of a received payload. */
  readonly give: (buffer: Uint8Array) => void;
}

const nothing: Uint8Array = new Uint8Array(0);

export class WaitingRequests {
  readonly #parts: WaitingRequestsParts;
  readonly #waiting = new ChurnMap<number, Waiting>();
  #lastId = 0;

  constructor(parts: WaitingRequestsParts) {
    this.#parts = parts;
  }

  nextId(): number {
    return ++this.#lastId;
  }

  /** See `SessionQueries.ask`. */
  ask(request: Request, wait: VfsWait | undefined, isServers: boolean): Promise<Answer> {
    if (wait?.isInterrupted === true) return Promise.reject(interrupted());
    const span = currentSpan()?.child(`session ${request.kind}`, {}, true) ?? null;
    const answer = new Promise<Answer>((resolve, reject) => {
      const id = this.nextId();
      const waiting = { request, wait, span, isSent: false, resolve, reject };
      this.#waiting.set(id, waiting);
      if (wait !== undefined) {
        wait.onInterrupt = () => {
          if (isServers && waiting.isSent) this.#parts.cancel(id, request);
          // The reply may still come: it is dropped when it does.
          else if (this.#waiting.delete(id)) reject(interrupted());
        };
      }
      waiting.isSent = this.#send(id, waiting);
    });
    return spanning(span, answer);
  }

  /** The frame gets the context of the current span. */
  #send(id: number, waiting: Waiting): boolean {
    return tracing.tracer === null ? this.#parts.send(id, waiting.request) : this.#sendTraced(id, waiting);
  }

  #sendTraced(id: number, { request, span }: Waiting): boolean {
    return withinSpan(span, () => this.#parts.send(id, request));
  }

  sendRest(): void {
    for (const [id, waiting] of this.#waiting.entries()) waiting.isSent ||= this.#send(id, waiting);
  }

  /** `onKnown` runs before the answer is handed out, and not for a reply that nobody waits for. */
  answer({ id, errno, body }: ServerMessage & { type: "reply" }, payload: Uint8Array, onKnown: (request: Request) => void): void {
    const waiting = this.#waiting.get(id);
    if (waiting !== undefined) {
      this.#waiting.delete(id);
      onKnown(waiting.request);
      // The head is borrowed for this callback, and what is decoded of it may be kept.
      if (errno === 0) return waiting.resolve({ body: body.length === 0 ? nothing : Buffer.from(body), payload });
      waiting.reject(CfsError.fromErrno(errno, Buffer.from(body).toString("utf8")));
    }
    if (payload.length > 0) this.#parts.give(payload);
  }

  get places(): number[] {
    return [...this.#waiting.values()].map(({ request }) => placeOf(request));
  }

  disconnected(within: (place: number) => boolean = () => true): void {
    for (const waiting of [...this.#waiting.values()]) {
      if (!within(placeOf(waiting.request))) continue;
      waiting.isSent = false;
      // No server will confirm this interruption any more.
      if (waiting.wait?.isInterrupted === true) waiting.wait.onInterrupt?.();
    }
  }

  reject(id: number, error: CfsError): void {
    this.#waiting.get(id)?.reject(error);
    this.#waiting.delete(id);
  }

  rejectAll(error: CfsError): void {
    for (const waiting of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
  }
}

export function interrupted(): CfsError {
  return new CfsError("INTERRUPTED", "the operation was interrupted");
}

/**
 * What the vfs needs to redo late commands. All other requests must see their effects, and wait.
 */
export const forLateCommands: ReadonlySet<Request["kind"]> = new Set([
  "inode",
  "dirent",
  "xattr",
  "lease",
  "grant",
  "allot",
  "store",
  "path",
  "origin",
]);
