/** Waits on a `Clock`: for a time, or for work that may hang. */
import type { Clock, Logger } from "./ports.ts";

export function pause(clock: Pick<Clock, "after">, delayMs: number): Promise<void> {
  return new Promise((resolve) => void clock.after(delayMs, resolve));
}

/**
 * Resolves when the work is done, or goes on without it after the time; throws what the work throws
 * before that.
 */
export async function waitAtMost(clock: Pick<Clock, "after">, timeoutMs: number, work: Promise<unknown>): Promise<void> {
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
