/**
 * /metrics of a mount, a gateway or a pool. All of them count their calls under the same names, so
 * one dashboard and one alert fit them all. Each adds its own metrics to `set`.
 */
import { once } from "node:events";
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import { addressError, CallFigures, CfsError, ownVersion } from "@cfs/core";
import type { Address, Clock, Logger } from "@cfs/core";
import { MetricSet } from "./metric-set.ts";

export interface FrontEnd {
  readonly kind: "mount" | "nfs" | "nbd" | "s3" | "pool";
  /** The mount point, or where a gateway listens. */
  readonly name: string;
}

// An import would also load the HTTP client of Node, which takes 40 ms.
const { createServer } = process.getBuiltinModule("node:http");
const timeoutMs = 10_000;
/** Scrapers are few. */
const connectionsMax = 32;

export class FrontEndMetrics {
  readonly set: MetricSet = new MetricSet();
  readonly calls: CallFigures = new CallFigures();
  #cancelRetry: (() => void) | undefined;
  readonly #server: Server;

  private constructor(logger: Logger) {
    const timeouts = { requestTimeout: timeoutMs, headersTimeout: timeoutMs, keepAliveTimeout: timeoutMs };
    this.#server = createServer(timeouts, (request, response) => {
      this.#answer(request, response).catch((reason: unknown) => {
        logger.warn("the metrics could not be read", { reason: CfsError.from(reason).message });
        response.writeHead(500).end();
      });
    });
    this.#server.maxConnections = connectionsMax;
  }

  /** Call it first: then a start that fails for its address has changed nothing. */
  static async listen(frontEnd: FrontEnd, address: Address, logger: Logger): Promise<FrontEndMetrics> {
    const metrics = new FrontEndMetrics(logger);
    await once(metrics.#server.listen({ host: address.host, port: address.port }), "listening").catch((reason: unknown) => {
      const { code, text } = addressError(address, reason as NodeJS.ErrnoException);
      throw new CfsError(code, text, { cause: reason, details: { next: "name another address for the metrics" } });
    });
    metrics.#server.on("error", ({ message }) => logger.warn("a scraper could not connect", { reason: message }));
    metrics.#addCalls(frontEnd);
    return metrics;
  }

  /** Tries again each second while the address is taken. */
  static listenWhenFree(frontEnd: FrontEnd, { host, port }: Address, logger: Logger, clock: Clock): FrontEndMetrics {
    const metrics = new FrontEndMetrics(logger);
    const server = metrics.#server;
    server.listen({ host, port }).on("error", ({ message }) => {
      if (metrics.#cancelRetry === undefined) logger.warn("scrapers cannot connect at the moment", { reason: message });
      if (!server.listening) metrics.#cancelRetry = clock.after(1_000, () => server.listen({ host, port }));
    });
    metrics.#addCalls(frontEnd);
    return metrics;
  }

  /** Idempotent. */
  close(): void {
    this.#cancelRetry?.();
    this.#server.close().closeAllConnections();
  }

  #addCalls({ kind, name }: FrontEnd): void {
    const { set, calls } = this;
    const version = ownVersion();
    // The names of these gauges end as those of counters must.
    set.addProcess(/^nodejs_active_.*_total$/);
    set.gauge("cfs_frontend_info", "Always 1; the labels say what this process is", () => [[{ kind, name, version }, 1]]);
    set.counter("cfs_frontend_operations_total", "Calls that were answered", () =>
      [...calls.operations].map(([operation, count]) => [{ operation }, count]),
    );
    set.counter("cfs_frontend_errors_total", "Calls that were answered with an error", () =>
      [...calls.errors].map(([error, count]) => [{ error }, count]),
    );
    set.latency("cfs_frontend_operation_seconds", "Time from a call to its answer", () =>
      Object.entries(calls.latencies).map(([group, figures]) => [{ group }, figures]),
    );
    set.counter("cfs_frontend_read_bytes_total", "File data that programs have read", () => calls.readBytes);
    set.counter("cfs_frontend_written_bytes_total", "File data that programs have written", () => calls.writtenBytes);
  }

  async #answer({ method, url = "/" }: IncomingMessage, response: ServerResponse): Promise<void> {
    if (method !== "GET" && method !== "HEAD") response.writeHead(405, { allow: "GET, HEAD" }).end();
    else if (url.split("?")[0] !== "/metrics") response.writeHead(404).end("cfs serves /metrics here\n");
    else {
      const text = await this.set.text();
      response.writeHead(200, { "content-type": this.set.contentType, "cache-control": "no-store" }).end(text);
    }
  }
}
