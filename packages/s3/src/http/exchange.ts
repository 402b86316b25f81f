/**
 * One request and its response on a connection: moves their bytes with bounded buffers.
 *
 * Invariant: every wait for the client ends, by progress, by a time limit or with the connection.
 * Time that the gateway itself takes does not count against the client.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import { assert, type Clock } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { xmlDeclaration } from "../xml/xml-writer.ts";
import type { Connection } from "./connections.ts";
import type { HeldMemory, Sender } from "./held-memory.ts";
import { bodyWaitMs, discardWaitMs, keepAliveMs, keepAliveMsMax, progressBytesMin, responseWaitMs } from "./limits.ts";
import type { S3Response, StreamedBody } from "./operation.ts";
import { S3Error } from "./s3-error.ts";
import type { ByteSource } from "./verified-body.ts";

export interface ExchangeParts {
  readonly clock: Clock;
  readonly connection: Connection;
  /** Shared by all requests. */
  readonly memory: HeldMemory;
}

const freedBytesMin = 16 * 1024;

function gone(): S3Error {
  return new S3Error("IncompleteBody", "The connection ended before the request was complete.");
}

function checkedValue(name: string, value: string): string {
  if (/^[\t -~\u0080-\u00ff]*$/.test(value)) return value;
  const bytes = Buffer.from(value).toString("latin1");
  if (/^[\t -~\u0080-\u00ff]*$/.test(bytes)) return bytes;
  throw new S3Error("InvalidArgument", `The value for the header ${name} has a control character.`);
}

export function isStreamed(body: S3Response["body"]): body is StreamedBody {
  return typeof body === "object" && !(body instanceof Uint8Array);
}

export class Exchange implements ByteSource {
  readonly incoming: IncomingMessage;
  readonly connection: Connection;
  /** They are sent with every response. */
  readonly responseHeaders: Record<string, string> = {};
  /** It is set before an operation reads the body. */
  sender: Sender = null;
  receivedBytes = 0;
  sentBytes = 0;
  readonly #outgoing: ServerResponse;
  readonly #parts: ExchangeParts;
  #mustContinue: boolean;
  #isListening = false;
  #isAnswered = false;
  /** The status 200 and the start of a document are sent. Any document can still follow. */
  #isKeptAlive = false;
  #wake: (() => void) | null = null;
  #heldBytes = 0;
  /** One for each write whose bytes the socket may still need. */
  readonly #unsent = new Set<() => void>();
  /** The time waited, and the count of received bytes, since the client last made progress. */
  #waitedMs = 0;
  #progressBytes = 0;

  constructor(parts: ExchangeParts, incoming: IncomingMessage, outgoing: ServerResponse, expectsContinue: boolean) {
    this.incoming = incoming;
    this.connection = parts.connection;
    this.#outgoing = outgoing;
    this.#parts = parts;
    this.#mustContinue = expectsContinue;
    this.connection.onClose = this.#notify;
    // Node would close the connection after an answer without it.
    if (incoming.headers["content-length"] === "0") this.#continue();
  }

  get hasBegunResponse(): boolean {
    return this.#outgoing.headersSent && !this.#isKeptAlive;
  }

  readonly #notify = (): void => {
    // Node does not call back for every write to a connection that has closed.
    if (this.connection.isClosed) for (const release of this.#unsent) release();
    this.#wake?.();
  };

  /** Until something happens on the connection. False if the time has run out. */
  #wait(limitMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const cancel = this.#parts.clock.after(Math.max(limitMs, 0), () => resolve(false));
      this.#wake = () => {
        this.#wake = null;
        cancel();
        resolve(true);
      };
    });
  }

  /** Breaks the connection if the client does not get there in time. */
  async #waitUntil(isDone: () => boolean, limitMs: number): Promise<void> {
    const { clock } = this.#parts;
    const endMs = clock.monotonicMs() + limitMs;
    while (!isDone() && !this.connection.isClosed) if (!(await this.#wait(endMs - clock.monotonicMs()))) this.connection.destroy();
  }

  #continue(): void {
    if (this.#mustContinue) this.#outgoing.writeContinue();
    this.#mustContinue = false;
  }

  async next(): Promise<Buffer | null> {
    const { incoming } = this;
    const { clock } = this.#parts;
    if (!this.#isListening) incoming.on("readable", this.#notify);
    this.#isListening = true;
    for (;;) {
      if (this.connection.isClosed || this.#isAnswered) throw gone();
      this.#continue();
      const bytes = incoming.read() as Buffer | null;
      if (bytes !== null || incoming.complete) {
        this.receivedBytes += bytes?.length ?? 0;
        return bytes;
      }
      if (this.receivedBytes - this.#progressBytes >= progressBytesMin) [this.#waitedMs, this.#progressBytes] = [0, this.receivedBytes];
      const beginMs = clock.monotonicMs();
      if (!(await this.#wait(bodyWaitMs - this.#waitedMs))) {
        this.responseHeaders["connection"] = "close";
        throw new S3Error("RequestTimeout", `The client sent less than ${progressBytesMin} bytes in ${bodyWaitMs / 1000} seconds.`);
      }
      this.#waitedMs += clock.monotonicMs() - beginMs;
    }
  }

  /** Node allocates each piece. Left to V8, they cost a full collection for every few MiB. */
  free({ buffer, length }: Buffer): void {
    if (length >= freedBytesMin && length === buffer.byteLength) (buffer as ArrayBuffer).transfer(0);
  }

  hold(sizeBytes: number): void {
    this.#parts.memory.hold(this.sender, sizeBytes);
    this.#heldBytes += sizeBytes;
  }

  #writeHead({ status = 200, headers }: S3Response, sizeBytes: number): void {
    const all = { ...this.responseHeaders, ...headers };
    const list: string[] = [];
    for (const [name, value] of Object.entries(all))
      if (value !== undefined && name !== "content-length") list.push(name, checkedValue(name, value));
    // The length comes last, because Node re-encodes a content-disposition that follows it.
    const length = this.incoming.method === "HEAD" ? (all["content-length"] ?? String(sizeBytes)) : String(sizeBytes);
    if (status !== 204 && status !== 304) list.push("content-length", length);
    this.#outgoing.writeHead(status, list);
  }

  async #stream(response: S3Response, body: StreamedBody): Promise<void> {
    const outgoing = this.#outgoing.on("drain", this.#notify);
    const waitForClient = async (): Promise<void> => {
      await this.#waitUntil(() => !outgoing.writableNeedDrain, responseWaitMs);
      if (this.connection.isClosed) throw gone();
    };
    await body.send((bytes, onSent): Awaitable<void> => {
      const release = (): void => {
        if (this.#unsent.delete(release)) onSent?.();
      };
      this.#unsent.add(release);
      if (this.connection.isClosed) {
        release();
        return Promise.reject(gone());
      }
      assert(this.sentBytes + bytes.length <= body.sizeBytes, "a body is not longer than it says");
      if (!outgoing.headersSent) this.#writeHead(response, body.sizeBytes);
      this.sentBytes += bytes.length;
      return outgoing.write(bytes, release) ? undefined : waitForClient();
    });
    if (this.sentBytes < body.sizeBytes) throw new S3Error("InternalError", "The object became shorter while it was read.");
  }

  /**
   * Sends white space while a slow answer is made, as AWS does. Such an answer loses its status and
   * its own headers, so it must be an XML document in which clients look for an error.
   */
  async keepAliveUntil(answer: Promise<S3Response>): Promise<S3Response> {
    const { clock } = this.#parts;
    let waitedMs = 0;
    const showLife = (): void => {
      waitedMs += keepAliveMs;
      if (this.connection.isClosed || waitedMs > keepAliveMsMax) return;
      cancel = clock.after(keepAliveMs, showLife);
      if (!this.incoming.complete) return;
      if (!this.#isKeptAlive) this.#outgoing.writeHead(200, { ...this.responseHeaders, "content-type": "application/xml" });
      this.#outgoing.write(Buffer.from(this.#isKeptAlive ? " " : xmlDeclaration));
      this.#isKeptAlive = true;
    };
    let cancel = clock.after(keepAliveMs, showLife);
    try {
      return await answer;
    } finally {
      cancel();
    }
  }

  /** If it fails before `hasBegunResponse`, another response may follow. */
  async respond(response: S3Response): Promise<void> {
    const { body } = response;
    if (this.#isKeptAlive) {
      assert(typeof body === "string" && body.startsWith(xmlDeclaration), "a slow answer is an XML document");
      this.sentBytes = Buffer.byteLength(body);
      return void this.#outgoing.end(body.slice(xmlDeclaration.length), this.#notify);
    }
    const isHead = this.incoming.method === "HEAD";
    if (isStreamed(body)) {
      try {
        if (!isHead) await this.#stream(response, body);
      } finally {
        await body.close();
      }
      if (!this.hasBegunResponse) this.#writeHead(response, body.sizeBytes);
      this.#outgoing.end(this.#notify);
      return;
    }
    // With a string, Node would write the headers as UTF-8 too.
    const bytes = typeof body === "string" ? Buffer.from(body) : body;
    this.#writeHead(response, bytes?.length ?? 0);
    if (bytes === undefined || isHead) return void this.#outgoing.end(this.#notify);
    this.sentBytes = bytes.length;
    this.#outgoing.end(bytes, this.#notify);
  }

  /** Waits until the connection is ready for its next request, or is closed. */
  async finish(): Promise<void> {
    const { incoming } = this;
    this.#isAnswered = true;
    this.#notify();
    this.#parts.memory.release(this.sender, this.#heldBytes);
    incoming.off("readable", this.#notify).on("end", this.#notify).resume();
    await this.#waitUntil(() => this.#outgoing.writableFinished, responseWaitMs);
    for (const release of this.#unsent) release();
    this.connection.setAdmitted(false);
    await this.#waitUntil(() => incoming.complete, discardWaitMs);
    this.connection.onClose = null;
  }
}
