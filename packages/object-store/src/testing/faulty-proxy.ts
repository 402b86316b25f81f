/**
 * An HTTP proxy in front of an S3 server that misbehaves on demand. It passes on only whole
 * requests, so an upload that breaks off leaves nothing behind, as with S3.
 */
import { createServer, request as send } from "node:http";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { once } from "node:events";

/** "lose" carries the request out and drops the answer. "flip" changes a bit in both directions. */
export const proxyFaults = ["slow", "fail", "throttle", "reset", "lose", "truncate", "flip"] as const;
/** "hold" delays the request until `release`. */
export type ProxyFault = (typeof proxyFaults)[number] | "hang" | "hold";

export class FaultyProxy {
  readonly #target: string;
  readonly #server = createServer((request, response) => void this.#serve(request, response).catch(() => response.destroy()));
  #paidMs = 0;
  #held = Promise.withResolvers<void>();
  faultOf: (method: string, url: string) => ProxyFault | null = () => null;
  latencyMs = 0;
  /** Of all connections together. */
  bytesPerSecond: number = Number.POSITIVE_INFINITY;
  passedBytes = 0;
  requestCount = 0;

  private constructor(target: string) {
    this.#target = target;
  }

  static async start(target: string): Promise<FaultyProxy> {
    const proxy = new FaultyProxy(target);
    await once(proxy.#server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Every `gap`th request meets a fault, each kind in turn. */
  misbehave(gap: number): void {
    this.faultOf = () => proxyFaults[(this.requestCount / gap) % proxyFaults.length] ?? null;
  }

  /** Ends all faults, and passes the held requests on. */
  release(): void {
    this.faultOf = () => null;
    this.#held.resolve();
    this.#held = Promise.withResolvers();
  }

  heal(): void {
    this.faultOf = () => null;
    this.#server.closeAllConnections();
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const {
      method = "",
      url = "",
      headers: { expect: _, ...headers },
    } = request;
    this.requestCount++;
    const fault = this.faultOf(method, url);
    if (fault === "hang") return;
    if (fault === "hold") await this.#held.promise;
    if (fault === "reset") return void request.socket.resetAndDestroy();
    const body: Buffer[] = [];
    await this.#take(request, fault, (chunk) => body.push(chunk));
    await sleep(this.latencyMs + (fault === "slow" ? 300 : 0));
    if (fault === "fail") return void response.writeHead(500).end("<Error><Code>InternalError</Code></Error>");
    if (fault === "throttle") return void response.writeHead(503).end("<Error><Code>SlowDown</Code></Error>");
    const forwarded = send(this.#target + url, { method, headers }).on("error", () => response.destroy());
    for (const chunk of body) forwarded.write(chunk);
    const [answer] = (await once(forwarded.end(), "response")) as [IncomingMessage];
    const chunks: Buffer[] = [];
    response.writeHead(answer.statusCode ?? 500, answer.headers);
    await this.#take(answer, (answer.statusCode ?? 0) < 300 ? fault : null, (chunk) =>
      fault === null ? response.write(chunk) : chunks.push(chunk),
    );
    if (fault === "lose") return void response.destroy();
    if (fault === "truncate") return void response.write(Buffer.concat(chunks).subarray(0, -1), () => response.destroy());
    for (const chunk of chunks) response.write(chunk);
    response.end();
  }

  async #take(message: IncomingMessage, fault: ProxyFault | null, pass: (chunk: Buffer) => void): Promise<void> {
    let count = 0;
    for await (const chunk of message as AsyncIterable<Buffer>) {
      if (fault === "flip" && count++ === 0) chunk.writeUInt8(chunk.readUInt8(chunk.length >> 1) ^ 1, chunk.length >> 1);
      this.passedBytes += chunk.length;
      this.#paidMs = Math.max(this.#paidMs, performance.now() - 10) + (chunk.length * 1000) / this.bytesPerSecond;
      if (this.#paidMs > performance.now() + 10) await sleep(Math.max(0, this.#paidMs - performance.now()));
      pass(chunk);
    }
  }

  [Symbol.dispose](): void {
    this.#server.close().closeAllConnections();
  }
}
