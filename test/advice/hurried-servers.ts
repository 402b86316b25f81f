/** Servers for the troubles that need time. Needs libfaketime. */
import { dirname, join } from "node:path";
import { MovableClock, sourceArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";

/** From its next start on, the server has the limits of short-limits.ts. */
export function shortenLimits(node: TestNode): void {
  node.program = [`--import=${new URL("short-limits.ts", import.meta.url).href}`, ...sourceArguments([])];
}

/** The server follows the clock at each start. Mounts and commands keep the real date. */
export function giveClock(node: TestNode, clock = new MovableClock(join(dirname(node.logPath), "clock"))): MovableClock {
  const start = node.start.bind(node);
  node.start = (command, environment) => start(command, { ...environment, ...clock.env });
  return clock;
}
