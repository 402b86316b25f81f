/** What the verdict and `cfs admin workers` say of background work that does not go on. Pure. */
import type { Reason, WorkerListReply } from "@cfs/api";
import { formatDuration, shownText } from "@cfs/core";
import type { WorkWait } from "@cfs/core";
import { reportOfWait } from "@cfs/engine";
import { reason } from "./reasons.ts";

export type NodeWait = WorkWait & { readonly node: number };

export interface WorkerFacts {
  readonly stoppedWorkers?: readonly { readonly node: number; readonly name: string }[];
  readonly workWaits?: readonly NodeWait[];
}

/** Of one kind of work. `cfs admin workers` has all of them. */
const serversShownMax = 10;
const advice = "see: cfs admin workers";

function cureOf(error: string): string {
  if (error === "") return "restart that server";
  if (error.startsWith("CORRUPT")) return "check the metadata: cfs fsck";
  return "remove that cause, and it goes on by itself";
}

function stuckReason({ node, name, waitedMs, error }: NodeWait): Reason {
  const subject = `${shownText(name)} of server ${node}`;
  const time = formatDuration(waitedMs / 1000);
  const text = error === "" ? `has made no progress for ${time}` : `is stuck for ${time}: ${shownText(error)}`;
  return reason("worker-stuck", `the worker ${subject} ${text}`, { subject, advice: `${cureOf(error)}; ${advice}` });
}

export function workerReasons({ stoppedWorkers = [], workWaits = [] }: WorkerFacts): Reason[] {
  const stopped = stoppedWorkers.map(({ node, name }) => {
    const subject = `${name} of server ${node}`;
    return reason("worker-stopped", `the worker ${subject} is stopped after a defect of cfs`, { subject, advice });
  });
  const stuck = workWaits.filter(({ isStuck }) => isStuck).toSorted((one, other) => one.node - other.node);
  const shown = [...Map.groupBy(stuck, ({ name }) => name).values()].flatMap((same) => same.slice(0, serversShownMax));
  return [...stopped, ...shown.map(stuckReason)];
}

/** Adds the queues in which work waits, also those of servers that serve no shard. */
export function withQueues(list: WorkerListReply, waits: readonly NodeWait[]): WorkerListReply {
  const listed = new Set(list.workers.map(({ node, name }) => `${node} ${name}`));
  const others = waits.filter(({ node, name }) => !listed.has(`${node} ${name}`));
  return { ...list, workers: [...list.workers, ...others.map((wait) => reportOfWait(wait.node, wait))] };
}
