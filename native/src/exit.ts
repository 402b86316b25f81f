/** The end of this process, when it does not come by itself. */
import { loadAddon } from "./binding.ts";

interface ExitAddon {
  exitAfter(timeoutMs: number, status: number, message: string): void;
}

/**
 * Ends this process with `status` when it still runs after the time, by a thread of its own: also
 * while the event loop, the pool or the ring wait for a drive that does not answer. `message` is
 * written to stderr then. There is no way back.
 */
export function exitAfter(timeoutMs: number, status: number, message: string): void {
  (loadAddon() as ExitAddon).exitAfter(timeoutMs, status, message);
}

/** Enough for what Node does at its end, such as writing the compile cache. */
const exitMs = 1_000;

/**
 * Makes sure that `process.exit` and an uncaught exception end this process, with their status.
 * Node joins the helper threads of V8 then. One that compiles may wait for a collection, which only
 * the main thread can do, so both wait for ever. A process whose event loop has run dry is safe,
 * because Node disposes of V8 first. Each program calls this once.
 */
export function guardExit(): void {
  let hasRunDry = false;
  process.once("beforeExit", () => (hasRunDry = true));
  process.once("exit", (status) => {
    try {
      if (!hasRunDry) exitAfter(exitMs, status, "");
    } catch {
      // Without the addon, the process ends as it would have without this guard.
    }
  });
}
