/**
 * Serves the methods of a service over gRPC: decodes the request, runs the handler under its
 * deadline, sends replies and the status.
 *
 * The caller hears of a passed deadline at once, even from a handler that ignores its signal; the
 * handler's promise is still awaited, so nothing of a call outlives the server. Invariant: every
 * call ends with exactly one status, or its stream is gone.
 */
import { CfsError, patient } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { WireStream } from "@cfs/native";
import { parseGrpcTimeout } from "./grpc-timeout.ts";
import { trailersOf } from "./grpc-status.ts";
import { forwardedHeader, grpcContentType } from "./http2-session.ts";
import { refuse } from "./rpc-server.ts";
import type { IncomingCall, Route } from "./rpc-server.ts";
import type { CallContext, Handlers, Method } from "./service.ts";
import { MessageReader, prefixed } from "./unary-message.ts";

type AnyMethod = Method<"unary" | "serverStream", unknown, unknown>;
type AnyHandler = (request: unknown, context: CallContext) => Promise<unknown> | AsyncIterable<unknown>;

/** Routes for `RpcServer`, one for each method of `service`. */
export function serveUnary<Service extends object>(parts: { clock: Clock }, service: Service, handlers: Handlers<Service>): Route[] {
  const byName = handlers as Readonly<Record<string, AnyHandler>>;
  return Object.entries(service as Readonly<Record<string, AnyMethod>>).map(([name, method]) => ({
    path: method.path,
    serve: (call, signal) => new ServedCall(parts.clock, method, byName[name] as AnyHandler, call).run(signal),
  }));
}

class ServedCall {
  readonly #clock: Clock;
  readonly #method: AnyMethod;
  readonly #handler: AnyHandler;
  readonly #stream: WireStream;
  readonly #call: IncomingCall;
  readonly #abort: AbortController = new AbortController();
  #hasResponded = false;
  #isAnswered = false;

  constructor(clock: Clock, method: AnyMethod, handler: AnyHandler, call: IncomingCall) {
    this.#clock = clock;
    this.#method = method;
    this.#handler = handler;
    this.#stream = call.stream;
    this.#call = call;
  }

  async run(serverSignal: AbortSignal): Promise<void> {
    const { signal } = this.#abort;
    const what = this.#method.path;
    let cancelTimer = (): void => {};
    const onServerClosing = (): void => this.#abort.abort(serverSignal.reason);
    const onGone = (): void => this.#abort.abort(new CfsError("INTERRUPTED", `the caller of ${what} is gone`));
    signal.addEventListener("abort", () => this.#finish(CfsError.from(signal.reason)), { once: true });
    this.#stream.handlers.onClosed = onGone;
    serverSignal.addEventListener("abort", onServerClosing, { once: true });
    try {
      const timeoutMs = parseGrpcTimeout(this.#call.headers["grpc-timeout"]);
      if (timeoutMs !== null) {
        const late = (): void => this.#abort.abort(new CfsError("TIMED_OUT", `${what} did not finish within ${timeoutMs} ms`));
        cancelTimer = patient(this.#clock).after(timeoutMs, late);
      }
      await this.#answer();
      this.#finish(null);
    } catch (error) {
      this.#finish(CfsError.from(error));
    } finally {
      cancelTimer();
      serverSignal.removeEventListener("abort", onServerClosing);
    }
  }

  async #answer(): Promise<void> {
    const { headers, peer, identity } = this.#call;
    const encoding = headers["grpc-encoding"];
    if (encoding !== undefined && encoding !== "identity") {
      throw new CfsError("NOT_SUPPORTED", `requests with grpc-encoding ${encoding} are not served; send identity`);
    }
    const request = this.#method.request.decode(await this.#readRequest());
    // Handlers trust a forwarded call with more, and the history leaves it out.
    const isForwarded = headers[forwardedHeader] !== undefined && identity?.role !== "client";
    const forwardedGrants = String(headers[forwardedHeader] ?? "")
      .split(" ")
      .slice(1);
    const result = this.#handler(request, { signal: this.#abort.signal, peer, isForwarded, forwardedGrants, identity });
    if (Symbol.asyncIterator in result) {
      for await (const reply of result) {
        if (this.#isAnswered) return;
        await this.#write(this.#method.reply.encode(reply));
      }
    } else {
      await this.#write(this.#method.reply.encode(await result));
    }
  }

  /** Exactly one message; the stream's limits bound what is held. */
  async #readRequest(): Promise<Uint8Array> {
    const reader = new MessageReader();
    const messages: Uint8Array[] = [];
    await this.#waitFor((done) => {
      this.#stream.handlers.onEnd = done;
      this.#stream.handlers.onRead = (_, piece) => {
        if (this.#isAnswered || messages.length > 1) return;
        try {
          if (messages.push(...reader.push(Buffer.from(piece))) > 1) done();
        } catch (malformed) {
          this.#abort.abort(malformed);
        }
      };
      this.#stream.resume();
    });
    this.#abort.signal.throwIfAborted();
    reader.end();
    const [message] = messages;
    if (message === undefined || messages.length > 1) {
      throw new CfsError("INVALID", `${this.#method.path} takes one request message, not ${messages.length}`);
    }
    return message;
  }

  /** Waits while the caller reads slowly, and until the call is aborted at most. */
  async #write(message: Uint8Array): Promise<void> {
    if (this.#isAnswered) return;
    if (!this.#hasResponded) this.#stream.respond({ ":status": "200", "content-type": grpcContentType }, { hasBody: true });
    this.#hasResponded = true;
    await this.#waitFor((done) => this.#stream.write([prefixed(message)], done));
  }

  /** Resolves when the work is done, or the call is aborted. */
  async #waitFor(work: (done: () => void) => void): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    const done = (): void => resolve();
    this.#abort.signal.addEventListener("abort", done, { once: true });
    work(done);
    await promise;
    this.#abort.signal.removeEventListener("abort", done);
  }

  /** Sends the status; the first one counts. */
  #finish(error: CfsError | null): void {
    if (this.#isAnswered) return;
    this.#isAnswered = true;
    if (!this.#hasResponded) {
      refuse(this.#stream, error ?? new CfsError("IO", `${this.#method.path} ended without a reply`));
      return;
    }
    this.#stream.finish(trailersOf(error));
  }
}
