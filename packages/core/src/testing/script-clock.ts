/** The machine's clock for scripts. Unlike with `systemClock`, a timer keeps the process alive. */
import type { Clock } from "../ports.ts";
import { systemClock } from "../system.ts";

export const scriptClock: Clock = {
  ...systemClock(),
  after: (delayMs, callback) => {
    const timer = setTimeout(callback, delayMs);
    return () => clearTimeout(timer);
  },
};
