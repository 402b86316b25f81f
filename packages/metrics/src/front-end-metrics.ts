/**
 * /metrics of a mount, a gateway or a pool. All of them count their calls under the same names, so
 * one dashboard and one alert fit them all. Each adds its own metrics to `set`.
 */
import type { Server } from "node:http";
import { CallFigures, ownVersion } from "@cfs/core";
import type { Address, Clock, Logger } from "@cfs/core";
import { MetricSet } from "./metric-set.ts";
import { listenForScrapers, metricsServer } from "./serve-metrics.ts";

export interface FrontEnd {
  readonly kind: "mount" | "nfs" | "nbd" | "s3" | "pool";
  /** The mount point, or where a gateway listens. */
  readonly name: string;
}

export class FrontEndMetrics {
  readonly set: MetricSet = new MetricSet();
  readonly calls: CallFigures = new CallFigures();
  #cancelRetry: (() => void) | undefined;
  readonly #server: Server;

  private constructor(logger: Logger) {
    this.#server = metricsServer(this.set, logger);
  }

  /** Call it first: then a start that fails for its address has changed nothing. */
  static async listen(frontEnd: FrontEnd, address: Address, logger: Logger): Promise<FrontEndMetrics> {
    const metrics = new FrontEndMetrics(logger);
    await listenForScrapers(metrics.#server, address, logger);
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
}
