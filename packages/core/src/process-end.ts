/** Tells whether a process of this machine has ended. */
import { readFileSync } from "node:fs";

/**
 * Returns true when the process holds no file, port or drive any more. Its first thread can be a
 * zombie while others still hold them (proc_pid_status(5)).
 */
export function hasEnded(pid: number): boolean {
  try {
    const status = readFileSync(`/proc/${pid}/status`, "latin1");
    return /^State:\s+[ZX]/m.test(status) && /^Threads:\s+[01]$/m.test(status);
  } catch {
    // There is no such process any more.
    return true;
  }
}
