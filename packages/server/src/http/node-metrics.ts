/** The metrics that every node has, whether it serves or not. */
import { MetricSet } from "@cfs/metrics";
import type { Relay } from "@cfs/rpc";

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
  readonly #set: MetricSet = new MetricSet();
  readonly #parts: NodeMetricsParts;

  constructor(parts: NodeMetricsParts) {
    const [set, { relay }] = [this.#set, parts];
    this.#parts = parts;
    set.addProcess();
    set.gauge("cfs_serving", "1 if this server serves shards", () => Number(parts.isServing()));
    set.counter(
      "cfs_rebuilt_here_bytes_total",
      "Bytes of fragments that this server has rebuilt or fetched for its own drives",
      parts.rebuiltBytes,
    );
    set.counter("cfs_rejections_total", "Connections and calls from other machines that were rejected, by reason", () =>
      Object.entries(parts.rejections()).map(([reason, count]) => [{ reason }, count]),
    );
    set.gauge(
      "cfs_relayed_connections",
      "Connections of mounts that pass this server, because they do not reach another one directly",
      () => relay.reports.reduce((sum, report) => sum + report.tunnels, 0),
    );
    set.counter("cfs_relayed_bytes_total", "Bytes that this server has passed between mounts and other servers", () => relay.relayedBytes);
  }

  get contentType(): string {
    return this.#set.contentType;
  }

  async text(): Promise<string> {
    return `${await this.#set.text()}${await this.#parts.clusterText()}`;
  }
}
