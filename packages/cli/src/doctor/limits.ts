/** Memory, and the limits that a server would inherit from this shell. The unit sets its own. */
import { readFileSync } from "node:fs";
import { formatBytes, usableMemoryBytes } from "@cfs/core";
import { type Finding, fine, refusal, warning } from "./finding.ts";

/** The largest heap of a server. */
const memoryBytesMin = 1 << 30;
/** The buffers that a server registers with io_uring. */
const lockedBytesMin = 64 << 20;

export function memoryFinding(bytes: number = usableMemoryBytes(), serverCount = 1): Finding {
  const found = `${formatBytes(bytes)} of memory`;
  if (bytes >= serverCount * memoryBytesMin) return fine("limits.memory", found);
  return warning("limits.memory", `only ${found}`, "the kernel may kill a busy server or mount", `give it ${serverCount} GiB or more`);
}

export async function limitFindings(driveCount: number, isInUnit: boolean): Promise<Finding[]> {
  if (isInUnit) return [fine("limits.files", "the systemd unit sets the limits of the server")];
  const found: Finding[] = [];
  try {
    const count = (await import("@cfs/server")).connectionsOfThisProcess(driveCount);
    found.push(fine("limits.files", `the limit of open files allows ${count} connections`));
  } catch (reason) {
    found.push(refusal("limits.files", reason, "a server does not start from this shell", "see: ulimit -a"));
  }
  const lockedBytes = Number(/^Max locked memory\s+(\d+)/m.exec(readFileSync("/proc/self/limits", "latin1"))?.[1] ?? Infinity);
  // The limit does not bind root.
  if (lockedBytes < lockedBytesMin && process.geteuid?.() !== 0) {
    const [text, cost] = [`only ${formatBytes(lockedBytes)} of memory may be locked`, "io_uring takes more processor time"];
    found.push(warning("limits.locked", text, cost, "run: ulimit -l 262144"));
  }
  return found;
}
