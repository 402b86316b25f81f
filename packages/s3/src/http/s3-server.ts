/** The HTTP or HTTPS server of the S3 API. Every request gets an answer in the form of S3. */
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { Server as TlsServer } from "node:https";
import type { AddressInfo, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { CfsError, type Logger, type Random, waitAtMost } from "@cfs/core";
import { stsAction, stsErrorResponse } from "../sts/sts-request.ts";
import { xmlDocument, xmlResponse } from "../xml/xml-writer.ts";
import { type Connection, Connections } from "./connections.ts";
import { Dispatcher, type DispatcherParts, type RequestFacts } from "./dispatcher.ts";
import { Exchange } from "./exchange.ts";
import { HeldMemory } from "./held-memory.ts";
import { bufferedBytesMax, connectionsMax, headerBytesMax, headerCountMax, headersWaitMs, idleConnectionMs } from "./limits.ts";
import type { S3Response } from "./operation.ts";
import { S3Error, type S3ErrorCode } from "./s3-error.ts";

export interface Answer {
  /** Null for a request that names no operation. */
  readonly operation: RequestFacts["operation"];
  /** Of the error, if one broke a response that had begun. */
  readonly status: number;
  readonly code: S3ErrorCode | null;
  readonly seconds: number;
  readonly receivedBytes: number;
  readonly sentBytes: number;
  /** Null unless its signature was verified. */
  readonly accessKey: string | null;
}

export interface S3ServerParts extends DispatcherParts {
  readonly random: Random;
  readonly logger: Logger;
  /** Each response has it as `x-amz-id-2`. */
  readonly hostId?: string;
  readonly onAnswer?: (answer: Answer) => void;
}

/** Both in PEM. */
export interface Certificate {
  readonly cert: string | Buffer;
  readonly key: string | Buffer;
}

export interface S3ServerOptions {
  readonly host: string;
  /** 0 takes a free one. */
  readonly port: number;
  /** HeadBucket reports it, also with an error. */
  readonly region: string;
  /** A request for the host BUCKET.DOMAIN names its bucket there, and not in the path. */
  readonly domains: readonly string[];
  readonly tls: Certificate | null;
  readonly connectionsMax?: number;
}

const httpOptions = {
  maxHeaderSize: headerBytesMax,
  headersTimeout: headersWaitMs,
  connectionsCheckingInterval: headersWaitMs / 4,
  // A large body may take hours. `Exchange` watches its progress instead.
  requestTimeout: 0,
  keepAliveTimeout: idleConnectionMs,
  highWaterMark: bufferedBytesMax,
  noDelay: true,
};

function withCertificate<T>(use: () => T): T {
  try {
    return use();
  } catch (cause) {
    const problem = cause instanceof Error ? cause.message : String(cause);
    throw new CfsError("INVALID", `cannot use the TLS certificate: ${problem}. Give a certificate and its own key, both in PEM`, { cause });
  }
}

function errorResponse(error: S3Error, { id, resource, operation }: RequestFacts): S3Response {
  if (operation === stsAction) return stsErrorResponse(error, id);
  const { code, message, status, fields, headers } = error;
  return { ...xmlResponse("Error", { Code: code, Message: message, ...fields, Resource: resource, RequestId: id }, headers), status };
}

/** The answer to bytes that Node's parser has refused. */
function refusalOf(code: string | undefined): string {
  const [Code, Message] =
    code === "HPE_HEADER_OVERFLOW"
      ? ["RequestHeaderSectionTooLarge", `The URL and the headers have ${headerBytesMax} bytes at most.`]
      : ["BadRequest", "The request is not valid HTTP."];
  const body = xmlDocument("Error", { Code, Message });
  return `HTTP/1.1 400 Bad Request\r\nconnection: close\r\ncontent-type: application/xml\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

export class S3Server {
  readonly #parts: S3ServerParts;
  readonly #region: string;
  readonly #server: Server;
  readonly #dispatcher: Dispatcher;
  readonly #connections: Connections;
  readonly #memory = new HeldMemory();
  readonly #idPrefix: string;
  #requestCount = 0;
  #loggedMs = -Infinity;
  #closed: Promise<void> | null = null;

  private constructor(parts: S3ServerParts, options: S3ServerOptions) {
    const { tls } = options;
    this.#parts = parts;
    this.#region = options.region;
    this.#dispatcher = new Dispatcher(parts, { domains: options.domains, isSecure: tls !== null });
    this.#connections = new Connections(options.connectionsMax ?? connectionsMax);
    this.#idPrefix = Buffer.from(parts.random.bytes(new Uint8Array(4))).toString("hex");
    this.#server =
      tls === null
        ? createServer(httpOptions)
        : withCertificate(() => new TlsServer({ ...httpOptions, ...tls, handshakeTimeout: headersWaitMs }));
    // Node drops the headers beyond its own count in silence, so ours must be reached first.
    this.#server.maxHeadersCount = 2 * headerCountMax;
    this.#server.on("connection", (socket: Socket) => this.#connections.add(socket));
    this.#server.on("request", (incoming, outgoing) => this.#accept(incoming, outgoing, false));
    this.#server.on("checkContinue", (incoming, outgoing) => this.#accept(incoming, outgoing, true));
    this.#server.on("clientError", ({ code }: NodeJS.ErrnoException, socket: Duplex) => {
      const isAnswerable = code?.startsWith("HPE_") === true && socket.writable && this.#connections.of(socket as Socket)?.isIdle === true;
      if (isAnswerable) socket.write(refusalOf(code));
      socket.destroy();
    });
  }

  /** A failure to listen is Node's own error, for `addressError`. */
  static async listen(parts: S3ServerParts, options: S3ServerOptions): Promise<S3Server> {
    const server = new S3Server(parts, options);
    await once(server.#server.listen({ host: options.host, port: options.port, backlog: connectionsMax }), "listening");
    server.#server.on("error", ({ message }) => parts.logger.warn("the S3 gateway cannot accept a connection", { error: message }));
    return server;
  }

  get port(): number {
    return (this.#server.address() as AddressInfo | null)?.port ?? 0;
  }

  get connectionCount(): number {
    return this.#connections.all.size;
  }

  /** For new connections. A server without TLS stays so. */
  setCertificate(tls: Certificate): void {
    const server = this.#server;
    if (server instanceof TlsServer) withCertificate(() => server.setSecureContext(tls));
  }

  /** Requests in progress get `graceMs` to end. It resolves when no operation runs any more. */
  close(graceMs = 0): Promise<void> {
    this.#closed ??= this.#close(graceMs);
    return this.#closed;
  }

  async #close(graceMs: number): Promise<void> {
    const stopped = new Promise((resolve) => this.#server.close(resolve));
    const served = (): Promise<unknown> => Promise.all([...this.#connections.all].map((connection) => connection.served));
    if (graceMs > 0) await waitAtMost(this.#parts.clock, graceMs, served());
    for (const connection of this.#connections.all) connection.destroy();
    await Promise.all([served(), stopped]);
  }

  #accept(incoming: IncomingMessage, outgoing: ServerResponse, expectsContinue: boolean): void {
    const connection = this.#connections.of(incoming.socket);
    if (connection === undefined) incoming.socket.destroy();
    else connection.enqueue(() => this.#serve(connection, incoming, outgoing, expectsContinue));
  }

  async #serve(connection: Connection, incoming: IncomingMessage, outgoing: ServerResponse, expectsContinue: boolean): Promise<void> {
    const { clock, hostId, onAnswer } = this.#parts;
    const beginMs = clock.monotonicMs();
    const exchange = new Exchange({ clock, connection, memory: this.#memory }, incoming, outgoing, expectsContinue);
    const id = `${this.#idPrefix}${(this.#requestCount++).toString(16).padStart(8, "0")}`.toUpperCase();
    const facts: RequestFacts = { id, operation: null, accessKey: null, resource: "" };
    exchange.responseHeaders["x-amz-request-id"] = id;
    if (hostId !== undefined) exchange.responseHeaders["x-amz-id-2"] = hostId;
    let error: S3Error | null = null;
    try {
      const response = await this.#dispatcher.dispatch(exchange, facts);
      if (this.#closed !== null) exchange.responseHeaders["connection"] = "close";
      await exchange.respond(response);
    } catch (reason) {
      error = S3Error.from(reason);
      if (error.status === 500) this.#log(error, facts);
      if (facts.operation === "HeadBucket") exchange.responseHeaders["x-amz-bucket-region"] = this.#region;
      // Only a broken connection shows the client that a body is not whole.
      if (exchange.hasBegunResponse) connection.destroy();
      else await exchange.respond(errorResponse(error, facts)).catch(() => connection.destroy());
    }
    const { receivedBytes, sentBytes } = exchange;
    const [status, code, seconds] = [error?.status ?? outgoing.statusCode, error?.code ?? null, (clock.monotonicMs() - beginMs) / 1000];
    onAnswer?.({ operation: facts.operation, status, code, seconds, receivedBytes, sentBytes, accessKey: facts.accessKey });
    await exchange.finish();
  }

  /** At most one line in a second, because clients repeat what fails. */
  #log({ message, cause }: S3Error, { id, operation, resource }: RequestFacts): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - this.#loggedMs < 1000) return;
    this.#loggedMs = nowMs;
    const stack = cause instanceof Error && !(cause instanceof CfsError) ? (cause.stack ?? null) : null;
    this.#parts.logger.error("an S3 request failed", { id, operation, resource, error: message, stack });
  }
}
