/**
 * For work on drives that may hang: who waits has something better to do than to hang with them, or
 * says at least what it waits for.
 */
import type { Clock, Logger } from "./ports.ts";

/**
 * Resolves when the work is done, or goes on without it after the time; throws what the work throws
 * before that.
 */
export async function waitAtMost(clock: Clock, timeoutMs: number, work: Promise<unknown>): Promise<void> {
  const tooLate = Promise.withResolvers<void>();
  const cancel = clock.after(timeoutMs, tooLate.resolve);
  await Promise.race([work, tooLate.promise]).finally(cancel);
}

const slowMs = 3_000;

/** Waits for a step of stopping, and tells the log when it takes long. */
export async function stopStep(
  parts: { readonly clock: Clock; readonly logger: Logger },
  what: string,
  step: Promise<void>,
): Promise<void> {
  const cancel = parts.clock.after(slowMs, () => parts.logger.warn("stopping takes long", { waitsFor: what }));
  await step.finally(cancel);
}
