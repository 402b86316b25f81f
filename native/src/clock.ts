/**
 * The clock by which the kernel stamps files: CLOCK_REALTIME_COARSE, which moves with its tick.
 *
 * A finer clock runs ahead of it. Files that we stamp would then look newer than those that the
 * kernel stamps a moment later, and make(1) would build again. It is read for each stamp, so that a
 * clock which was set counts at once.
 */
import { loadAddon } from "./binding.ts";

interface ClockAddon {
  readFileClock(target: Uint8Array): void;
}

let addon: ClockAddon | null = null;
const now = new Float64Array(2);
const nowBytes = new Uint8Array(now.buffer);

/** Seconds since 1970 and nanoseconds, for `systemClock` of core. */
export function fileTime(): { readonly sec: number; readonly nsec: number } {
  addon ??= loadAddon() as ClockAddon;
  addon.readFileClock(nowBytes);
  // The rounding gives small integers. V8 would keep each time of an inode in boxes.
  return { sec: Math.trunc(now[0] as number), nsec: Math.trunc(now[1] as number) };
}
