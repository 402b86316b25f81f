/** Records that shards have gone on at a risk, or have halted (docs/adr/0133-unsure-voters.md). */
import { named, obstacleText } from "@cfs/cluster";
import type { Clock, Logger } from "@cfs/core";
import type { Replicas } from "@cfs/engine";
import type { Happening } from "./chronicle.ts";

const sameRiskMs = 10_000;

/** Hundreds of shards take the same risk at once, and one event is enough for them. */
export function reportRisks(
  { driver: { standings } }: Pick<Replicas, "driver">,
  { logger, clock }: { readonly logger: Logger; readonly clock: Clock },
  record: (event: Happening) => void,
): void {
  let last = { subject: "", atMs: 0 };
  standings.onHalted = (group, contradiction) =>
    logger.error("a shard has stopped", { shard: group - 1, reason: obstacleText(contradiction) });
  standings.onWaived = (_group, voters) => {
    const now = { subject: named(voters), atMs: clock.monotonicMs() };
    if (now.subject === last.subject && now.atMs - last.atMs < sameRiskMs) return;
    last = now;
    const text = `the cluster goes on without ${named(voters)} after a restart of others; if a drive of those was damaged too, the last synced writes before that restart can be lost`;
    logger.warn("going on with unsure voters", { reason: text });
    record({ kind: "writes-at-risk", level: "warning", subject: voters.join(), text });
  };
}
