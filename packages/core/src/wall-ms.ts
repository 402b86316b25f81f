/** The moment as the feed and the API give it. */
import type { Clock } from "./ports.ts";

/** Since 1970. */
export function wallMs(clock: Pick<Clock, "wallTime">): number {
  const { sec, nsec } = clock.wallTime();
  return sec * 1e3 + Math.floor(nsec / 1e6);
}
