/**
 * Lets the regular timers of a process come at the same moments.
 *
 * A server has dozens of them, and mostly they find nothing to do. Then the wake-up of the process
 * costs more than the work.
 */
const gridMs = 250;
/** Shorter delays stay exact. */
const delayMsMin = 225;

/** Returns the delay that ends at the nearest shared moment. */
export function looseDelayMs(nowMs: number, delayMs: number): number {
  return delayMs < delayMsMin ? delayMs : Math.round((nowMs + delayMs) / gridMs) * gridMs - nowMs;
}
