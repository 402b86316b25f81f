/**
 * Carries the requests of the SDK, under a watchdog.
 *
 * The SDK's own handler hides its sockets, and writes a body in one piece. Node shows no progress
 * of such a write over TLS, so that handler cannot tell a slow link from a store that hangs.
 */
import * as http from "node:http";
import * as https from "node:https";
import type { Clock } from "@cfs/core";
import { Watchdog } from "./watchdog.ts";
import type { Transfer } from "./watchdog.ts";

interface SdkRequest {
  readonly protocol: string;
  readonly method: string;
  readonly hostname: string;
  readonly port?: number;
  /** Escaped already. */
  readonly path: string;
  readonly query?: Readonly<Record<string, string | string[] | null>>;
  readonly headers: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array | null;
}

interface SdkResponse {
  readonly statusCode: number;
  readonly headers: Record<string, string>;
  readonly body: http.IncomingMessage;
}

const pieceBytes = 256 << 10;
const cheapBytesMax = 1 << 20;
const documentBytesMax = 64 << 10;
/** Some stores never answer "Expect: 100-continue". */
const continueMsMax = 1_000;
export const agentOptions = { keepAlive: true, maxSockets: 50 } as const;

/** As in the signature. */
function escaped(text: string): string {
  return encodeURIComponent(text).replace(/[!'()*]/g, (sign) => `%${sign.charCodeAt(0).toString(16).toUpperCase()}`);
}

function targetOf({ path, query = {} }: SdkRequest): string {
  const pairs = Object.keys(query)
    .sort()
    .flatMap((name) => [query[name] ?? ""].flat().map((value) => `${escaped(name)}=${escaped(value)}`));
  return pairs.length === 0 ? path : `${path}?${pairs.join("&")}`;
}

/** S3 takes and signs headers as UTF-8, and Node has one char for each byte. */
function recoded(headers: http.IncomingHttpHeaders, from: BufferEncoding, to: BufferEncoding): Record<string, string> {
  const recode = (text: string): string => (/[^ -~]/.test(text) ? Buffer.from(text, from).toString(to) : text);
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, recode(String(value))]));
}

/** A store that knows no tags or ACLs may send the object, and the SDK would read all of it. */
function isObjectInstead({ query = {} }: SdkRequest, { headers }: http.IncomingMessage): boolean {
  return ("tagging" in query || "acl" in query) && Number(headers["content-length"]) > documentBytesMax;
}

function sendBody(clock: Clock, request: http.ClientRequest, body: Uint8Array, transfer: Transfer): void {
  if (body.length === 0) return void request.end();
  const sendPiece = (): void => {
    const piece = body.subarray(transfer.sentBytes, transfer.sentBytes + pieceBytes);
    const isLast = transfer.sentBytes + piece.length === body.length;
    request[isLast ? "end" : "write"](piece, (error?: Error | null) => {
      if (error || request.destroyed) return;
      transfer.sentBytes += piece.length;
      if (!isLast) sendPiece();
    });
  };
  if (!request.hasHeader("expect")) return sendPiece();
  // A store that refuses an upload says so first. Its answer could get lost behind the body.
  const stopWaiting = (): void => {
    cancelTimer();
    request.off("continue", begin);
  };
  const begin = (): void => {
    stopWaiting();
    sendPiece();
  };
  const cancelTimer = clock.after(continueMsMax, begin);
  request.once("continue", begin).once("response", stopWaiting).once("close", stopWaiting);
}

export class RequestHandler {
  readonly #clock: Clock;
  readonly #httpAgent = new http.Agent(agentOptions);
  readonly #httpsAgent: https.Agent;
  readonly #watchdog: Watchdog;
  #closed: Error | null = null;

  constructor(clock: Clock, httpsAgent: https.Agent | null, silenceMsMax: number) {
    this.#clock = clock;
    this.#httpsAgent = httpsAgent ?? new https.Agent(agentOptions);
    this.#watchdog = new Watchdog(clock, silenceMsMax);
  }

  async handle(asked: SdkRequest): Promise<{ response: SdkResponse }> {
    if (this.#closed !== null) throw this.#closed;
    const { protocol, method, hostname, port, headers } = asked;
    const body = asked.body instanceof Uint8Array ? asked.body : Buffer.from(asked.body ?? "");
    const [client, agent] = protocol === "https:" ? [https, this.#httpsAgent] : [http, this.#httpAgent];
    const request = client.request({
      agent,
      method,
      host: hostname.replace(/^\[(.*)\]$/, "$1"),
      port,
      path: targetOf(asked),
      headers: recoded(headers, "utf8", "latin1"),
    });
    const { promise, resolve, reject } = Promise.withResolvers<{ response: SdkResponse }>();
    let answer: http.IncomingMessage | null = null;
    const transfer: Transfer = {
      socket: () => request.socket,
      sentBytes: 0,
      isCheapToRepeat: body.length <= cheapBytesMax,
      fail: (reason) => {
        this.#watchdog.delete(transfer);
        // A request without a socket would report its end only when it gets one.
        reject(reason);
        (answer ?? request).destroy(reason);
      },
    };
    this.#watchdog.add(transfer);
    request.on("error", reject).once("close", () => this.#watchdog.delete(transfer));
    request.once("response", (message) => {
      answer = message;
      transfer.isCheapToRepeat = false;
      // After an early answer the connection is in the middle of a body.
      message.once("end", () => request.writableEnded || request.destroy());
      if (isObjectInstead(asked, message))
        return transfer.fail(Object.assign(new Error("it has ignored the query"), { $metadata: { httpStatusCode: 501 } }));
      resolve({ response: { statusCode: message.statusCode ?? 0, headers: recoded(message.headers, "latin1", "utf8"), body: message } });
    });
    sendBody(this.#clock, request, body, transfer);
    return promise;
  }

  close(): void {
    this.#closed ??= new Error("the store is closed");
    this.#watchdog.failAll(this.#closed);
    this.#httpAgent.destroy();
    this.#httpsAgent.destroy();
  }
}
