/**
 * The last report that this node has had of the host of each server. The loss of a server begins a
 * new roster with new reports, and just then people want to know its host.
 */
import type { NodeReports } from "@cfs/cluster";
import type { Clock } from "@cfs/core";
import type { HostedServer } from "./host-list.ts";

type Report = Pick<HostedServer, "host" | "figures" | "memory" | "ageMs">;

export class LastHosts {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** One entry at most for each node of the table. */
  readonly #byNode = new Map<number, Omit<Report, "ageMs"> & { readonly atMs: number }>();

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  learn(nodes: readonly { readonly number: number }[], reports: Pick<NodeReports, "of" | "ageMsOf">): void {
    for (const { number } of nodes) {
      const report = reports.of(number);
      if (report === null || report.hostName === "") continue;
      const { hostName: host, host: figures, memory } = report;
      this.#byNode.set(number, { host, figures, memory, atMs: this.#clock.monotonicMs() - reports.ageMsOf(number) });
    }
  }

  of(node: number): Report | null {
    const last = this.#byNode.get(node);
    return last === undefined
      ? null
      : { host: last.host, figures: last.figures, memory: last.memory, ageMs: this.#clock.monotonicMs() - last.atMs };
  }
}
