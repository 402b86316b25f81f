/** Lets the event loop of the main thread poll for its next event before it sleeps (awake.rs). */
import { loadAddon } from "./binding.ts";

/** Call it once. It holds until the process ends, and costs no CPU while events are rare. */
export function pollBeforeSleep(durationMicros: number): void {
  (loadAddon() as { pollBeforeSleep(durationMicros: number): void }).pollBeforeSleep(durationMicros);
}
