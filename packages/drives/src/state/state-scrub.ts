/** Reads use one copy of the state only. A daily scrub finds damage in the others in time. */
import { Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { MirroredKv } from "@cfs/storage";

const intervalMs = 24 * 3_600_000;
/** A laptop may never run for a day. */
const firstDelayMs = 3_600_000;

/** The result ends the scrubs and closes the store. */
export function keepScrubbed(parts: { readonly clock: Clock; readonly logger: Logger }, store: MirroredKv): () => Promise<void> {
  const scrubs = new Periodic(parts, { intervalMs, failure: "the scrub of the state failed", stuckBy: "failures" }, async () => {
    parts.logger.info("the scrub of the state has finished", await store.scrub());
  });
  scrubs.start(firstDelayMs);
  return async () => void (await Promise.all([scrubs.close(), store.close()]));
}
