/**
 * The verdict as any node gives it: that of the coordinator, or what the node sees by itself when
 * no server serves.
 *
 * Invariant: `Health` answers within a few seconds, also without a majority.
 */
import type { AdminService, Node, Reason, Verdict } from "@cfs/api";
import { isDefect } from "@cfs/core";
import type { WorkWait } from "@cfs/core";
import type { Handlers } from "@cfs/rpc";
import { withCauses } from "./causes.ts";
import { diskReasons } from "./disk-health.ts";
import { driveReasons, healthOf, stoppedReason } from "./health.ts";
import type { Health, HealthFacts } from "./health.ts";
import { reason } from "./reasons.ts";
import { withSafeAdvice } from "./safe-advice.ts";
import { workerReasons } from "./worker-health.ts";

export interface OwnFacts {
  readonly self: number;
  /** Says who is missing; null while there is a majority. */
  readonly lostMajority: string | null;
  /** Why the first shard does not work although a majority runs; `lostMajority` has its text. */
  readonly obstacle?: Reason | null;
  readonly hasCoordinator: boolean;
  readonly nodes: () => readonly Pick<Node, "number" | "address" | "state">[];
  readonly drives: HealthFacts["drives"];
  readonly stoppedWorkers: readonly string[];
  readonly waits: () => readonly WorkWait[];
  /** Why the node cannot go on, or null. */
  readonly fatal: string | null;
}

const forwardMs = 5_000;
const namedServersMax = 10;

export function noMajority(lost: string): Reason {
  return reason("no-majority", `no server serves: ${lost}`, {
    advice: "start them, or repair the network; if they are lost for good, see docs/operating/disasters.md",
  });
}

/** For a node that does not coordinate, or has lost its majority. */
export function ownHealth({ self, lostMajority, obstacle, hasCoordinator, nodes, drives, stoppedWorkers, waits, fatal }: OwnFacts): Health {
  const workers = {
    stoppedWorkers: stoppedWorkers.map((name) => ({ node: self, name })),
    workWaits: waits().map((wait) => ({ ...wait, node: self })),
  };
  const own = [...driveReasons(drives), ...diskReasons(drives), ...workerReasons(workers)];
  if (fatal !== null) own.unshift(stoppedReason(fatal));
  if (lostMajority === null && hasCoordinator) return healthOf(own);
  const down = nodes()
    .filter(({ state }) => state === "NODE_DOWN")
    .slice(0, namedServersMax)
    .map(({ number, address }) =>
      reason("server-down", `server ${number} (${address}) does not answer server ${self}`, { subject: number }),
    );
  const waiting =
    "an election takes some seconds; if this lasts, start the servers that are down, and look for drives that hang in the kernel log of the others";
  const advice = fatal === null ? waiting : "";
  const first =
    lostMajority === null ? reason("no-coordinator", "this server knows of no server that serves", { advice }) : noMajority(lostMajority);
  const all = withSafeAdvice([obstacle ?? first, ...down, ...own], { drives, servers: nodes() });
  return healthOf(withCauses(all, { self, drives, servers: [], voters: [] }));
}

type Calls = Pick<Handlers<AdminService>, "health" | "status">;

export function withOwnVerdict<All extends Calls>(calls: All, facts: () => OwnFacts): All {
  const own = (): Verdict => {
    const { reasons } = ownHealth({ ...facts(), hasCoordinator: false });
    // The metrics see each short election, and only warn. Here a call has already failed.
    const raised = reasons.map((one): Reason => (one.code === "no-coordinator" ? { ...one, level: "critical" } : one));
    return { level: "critical", reasons: raised, isServing: false, mayFail: null };
  };
  const health: Calls["health"] = async (request, context) => {
    const { lostMajority } = facts();
    if (lostMajority !== null) return { verdict: own() };
    const signal = AbortSignal.any([context.signal, AbortSignal.timeout(forwardMs)]);
    const verdict = await calls
      .health(request, { ...context, signal })
      .then((reply) => reply.verdict)
      .catch((failure: unknown) => {
        if (isDefect(failure)) throw failure;
        return own();
      });
    return { verdict };
  };
  return { ...calls, health };
}
