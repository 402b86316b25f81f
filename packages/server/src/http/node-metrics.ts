/** The metrics that every node has, whether it serves or not. */
import type { Relay } from "@cfs/rpc";
import { collectDefaultMetrics, Counter, Gauge, Registry } from "prom-client";

export interface NodeMetricsParts {
  readonly isServing: () => boolean;
  readonly rebuiltBytes: () => number;
  /** Connections and calls from other machines, by reason; empty without certificates. */
  readonly rejections: () => Readonly<Record<string, number>>;
  readonly relay: Pick<Relay, "reports" | "relayedBytes">;
  /** The metrics of the engine; empty while this node does not serve. */
  readonly clusterText: () => Promise<string>;
}

export class NodeMetrics {
  readonly #registry: Registry = new Registry();
  readonly #parts: NodeMetricsParts;

  constructor(parts: NodeMetricsParts) {
    const registers = [this.#registry];
    this.#parts = parts;
    collectDefaultMetrics({ register: this.#registry });
    const serving: Gauge = new Gauge({
      name: "cfs_serving",
      help: "1 if this server serves shards",
      registers,
      collect: () => serving.set(Number(parts.isServing())),
    });
    const rebuilt = new Counter({
      name: "cfs_rebuilt_here_bytes_total",
      help: "Bytes of fragments that this server has rebuilt or fetched for its own drives",
      registers,
      collect() {
        rebuilt.reset();
        rebuilt.inc(parts.rebuiltBytes());
      },
    });
    const rejections = new Counter({
      name: "cfs_rejections_total",
      help: "Connections and calls from other machines that were rejected, by reason",
      labelNames: ["reason"],
      registers,
      collect() {
        rejections.reset();
        for (const [reason, count] of Object.entries(parts.rejections())) rejections.inc({ reason }, count);
      },
    });
    this.#registerRelay(parts.relay);
  }

  #registerRelay(relay: NodeMetricsParts["relay"]): void {
    const registers = [this.#registry];
    const tunnels = new Gauge({
      name: "cfs_relayed_connections",
      help: "Connections of mounts that pass this server, because they do not reach another one directly",
      registers,
      collect() {
        tunnels.set(relay.reports.reduce((sum, report) => sum + report.tunnels, 0));
      },
    });
    const bytes = new Counter({
      name: "cfs_relayed_bytes_total",
      help: "Bytes that this server has passed between mounts and other servers",
      registers,
      collect() {
        bytes.reset();
        bytes.inc(relay.relayedBytes);
      },
    });
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  async text(): Promise<string> {
    return `${await this.#registry.metrics()}${await this.#parts.clusterText()}`;
  }
}
