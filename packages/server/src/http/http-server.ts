/**
 * HTTP beside the rpc port: /metrics for Prometheus, /healthz for load balancers and supervisors,
 * and the dashboard. A server with a certificate also speaks TLS on this port.
 *
 * /healthz answers 200 while the node serves (its body names the level and the warnings), 503 when
 * it cannot go on. Reads only; nothing here changes anything.
 */
import { once } from "node:events";
import { addressError, CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Address } from "@cfs/rpc";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { KeyedCertificate } from "@cfs/trust";
import type { Health } from "../admin/health.ts";
import type { DashboardSite } from "../dashboard/site.ts";
import type { NodeMetrics } from "./node-metrics.ts";
import { acceptTlsToo } from "./optional-tls.ts";

export interface HttpServerParts {
  readonly metrics: Pick<NodeMetrics, "text" | "contentType">;
  readonly health: () => Health & { readonly fatal: string | null };
  readonly logger: Logger;
  readonly site?: Pick<DashboardSite, "owns" | "answer">;
  readonly certificate?: (() => KeyedCertificate) | undefined;
}

// An import would also load the HTTP client of Node, which takes 40 ms.
const { createServer } = process.getBuiltinModule("node:http");
const requestTimeoutMs = 10_000;
/** Scrapers and probes are few, and a browser opens six at most. */
const connectionsMax = 64;

export class HttpServer {
  readonly #parts: HttpServerParts;
  readonly #server: Server;
  readonly #endSockets: (() => void) | null;
  #address: Address = { host: "", port: 0 };
  #closed: Promise<void> | null = null;

  private constructor(parts: HttpServerParts) {
    this.#parts = parts;
    this.#server = createServer(
      { requestTimeout: requestTimeoutMs, headersTimeout: requestTimeoutMs, keepAliveTimeout: requestTimeoutMs },
      (request, response) => {
        this.#answer(request, response).catch((reason: unknown) => {
          parts.logger.warn("a request over HTTP failed", { url: request.url ?? "", reason: CfsError.from(reason).message });
          if (!response.headersSent) response.writeHead(500);
          response.end();
        });
      },
    );
    this.#server.maxConnections = connectionsMax;
    this.#endSockets = parts.certificate === undefined ? null : acceptTlsToo(this.#server, parts.certificate, requestTimeoutMs);
  }

  static async listen(parts: HttpServerParts, address: Address): Promise<HttpServer> {
    const http = new HttpServer(parts);
    const server = http.#server;
    await once(server.listen({ host: address.host, port: address.port }), "listening").catch((reason: unknown) => {
      throw addressError(address, reason as NodeJS.ErrnoException);
    });
    const bound = server.address();
    http.#address = { host: address.host, port: typeof bound === "object" && bound !== null ? bound.port : address.port };
    return http;
  }

  get address(): Address {
    return this.#address;
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const [path = "/"] = (request.url ?? "/").split("?");
    const { site } = this.#parts;
    if (site?.owns(path) === true) return site.answer(request, response, path, "encrypted" in request.socket);
    if (request.method !== "GET" && request.method !== "HEAD") {
      response.writeHead(405, { allow: "GET, HEAD" }).end();
      return;
    }
    if (path === "/metrics") send(response, 200, this.#parts.metrics.contentType, await this.#parts.metrics.text());
    else if (path === "/healthz") this.#sendHealth(response);
    else send(response, 404, "text/plain; charset=utf-8", "cfs serves /dashboard/, /metrics and /healthz here\n");
  }

  #sendHealth(response: ServerResponse): void {
    const { level, warnings, fatal } = this.#parts.health();
    send(response, fatal === null ? 200 : 503, "application/json", `${JSON.stringify({ status: level, warnings })}\n`);
  }

  /** Idempotent. */
  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => {
      this.#server.close(() => resolve());
      this.#server.closeAllConnections();
      this.#endSockets?.();
    });
    return this.#closed;
  }
}

function send(response: ServerResponse, status: number, contentType: string, body: string): void {
  response.writeHead(status, { "content-type": contentType, "content-length": Buffer.byteLength(body), "cache-control": "no-store" });
  response.end(body);
}
