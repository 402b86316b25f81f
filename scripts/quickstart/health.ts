/** Waits until the servers of the quickstart report something. */
import { setTimeout as delay } from "node:timers/promises";
import { Problem } from "./problem.ts";
import { askCfs } from "./server.ts";
import type { State } from "./state.ts";

/** The part of `cfs admin status --json` that the quickstart reads. */
export interface Status {
  readonly warnings: readonly string[];
  readonly details: {
    readonly health: { readonly notes: readonly string[] };
    readonly nodes: readonly { readonly number: number; readonly address: string; readonly role: string; readonly state: string }[];
    readonly protection: { readonly isCurrent: boolean; readonly nodes: number; readonly degradedBytes: number };
    readonly healing: object | null;
  };
}

const patienceMs = 300_000;

/** For `--server`. */
export function addressesOf({ port, servers }: State): string {
  return servers.map((_server, index) => `127.0.0.1:${port + index}`).join(",");
}

export async function untilStatus(root: string, state: State, signal: AbortSignal, isIt: (status: Status) => boolean): Promise<Status> {
  let last: Status | null = null;
  for (const endMs = performance.now() + patienceMs; performance.now() < endMs; await delay(200, undefined, { signal })) {
    last = await askCfs<Status>(root, ["admin", "status", "--server", addressesOf(state)]);
    if (last !== null && isIt(last)) return last;
  }
  const why = last === null ? "no server answers" : [...last.warnings, ...last.details.health.notes].join("; ");
  throw new Problem(
    `the servers are not ready after five minutes: ${why}`,
    `Look at them: ./cfs admin status --server ${addressesOf(state)}`,
  );
}

/** All servers are there, and those that are to vote do so. */
export function isComplete({ details: { nodes } }: Status): boolean {
  const voters = nodes.filter(({ role }) => role !== "ROLE_LEARNS").length;
  return nodes.every(({ state }) => state === "NODE_UP") && voters >= ([5, 3].find((count) => nodes.length >= count) ?? 1);
}
