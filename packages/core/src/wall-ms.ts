/** The moment as the feed and the API give it. */
import type { Clock } from "./ports.ts";

/** Rounded down. */
export function msOf({ sec, nsec }: ReturnType<Clock["wallTime"]>): number {
  return sec * 1e3 + Math.floor(nsec / 1e6);
}

/** Since 1970. */
export function wallMs(clock: Pick<Clock, "wallTime">): number {
  return msOf(clock.wallTime());
}
