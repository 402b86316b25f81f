/**
 * The coordinator ends each maintenance at its time, and gives its role away during its own.
 *
 * Invariant: only this compares the end with a clock. All others follow the table of nodes, so they
 * agree whatever their clocks say.
 */
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import type { NodeBook } from "../node-book.ts";
import { durationMaxSec } from "./maintenance-calls.ts";

export interface MaintenanceKeeperParts {
  readonly replicas: Pick<Replicas, "driver" | "handOver" | "inMaintenance" | "self" | "voters">;
  readonly book: NodeBook;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 500;

export function keepMaintenance(parts: MaintenanceKeeperParts): Periodic {
  const looks = new Periodic(parts, { intervalMs: lookMs, failure: "looking after the servers in maintenance failed" }, () => look(parts));
  looks.start();
  return looks;
}

async function look({ replicas, book, clock }: MaintenanceKeeperParts): Promise<void> {
  // A date from clocks that were far ahead must not hold a rebuild back for months.
  const lasts = (leftSec: number): boolean => leftSec > 0 && leftSec <= durationMaxSec + 86_400;
  for (const node of replicas.inMaintenance)
    await book.changeMaintenance(node, (untilSec) => (lasts((untilSec ?? 0) - clock.wallTime().sec) ? untilSec : null));
  const { inMaintenance, self, driver } = replicas;
  if (inMaintenance.includes(self))
    await replicas.handOver(replicas.voters.filter((node) => driver.ranks.isUp(node) && !inMaintenance.includes(node)));
}
