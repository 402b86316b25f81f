/** The table of all admin calls. It defines those about servers and drives itself. */
import { counted, formatBytes, formatCount, formatDuration } from "@cfs/core";
import type { FsckProgress, ScrubProgress } from "../generated/messages.ts";
import { quickMs, reading } from "./definition.ts";
import type { AdminCalls, Findings } from "./definition.ts";
import { clientCalls } from "./client-calls.ts";
import { directoryCalls } from "./directory-calls.ts";
import { feedCalls } from "./feed-calls.ts";
import { siteCalls } from "./site-calls.ts";
import { tierCalls } from "./tier-calls.ts";

const forced = (force: boolean): string => (force ? ", by force" : "");

function scrubFindings(last: ScrubProgress): Findings {
  const {
    bytesChecked,
    fragmentsBad,
    fragmentsRepaired: repairedCount,
    fragmentsUnreachable: uncheckedCount = 0,
    differingReplicas,
  } = last;
  const damagedCount = fragmentsBad - uncheckedCount;
  const badCount = damagedCount + differingReplicas.length;
  const replicas = differingReplicas.length === 0 ? [] : ["metadata that differs between servers"];
  const fragments =
    damagedCount === 0 ? [] : [`${counted(damagedCount, "damaged fragment")}; ${counted(repairedCount, "is", "are")} repaired`];
  const found = [...replicas, ...fragments].join(", and ") || "no damage";
  const unchecked =
    uncheckedCount === 0 ? "" : `; ${counted(uncheckedCount, "fragment")} could not be checked, because a server does not answer`;
  return { badCount, repairedCount, uncheckedCount, text: `checked ${formatBytes(bytesChecked)}, and found ${found}${unchecked}` };
}

function fsckFindings({ problemsFound: badCount, problemsRepaired: repairedCount }: FsckProgress): Findings {
  const found = badCount === 0 ? "no problem" : `${formatCount(badCount)} problems; ${formatCount(repairedCount)} are repaired`;
  return { badCount, repairedCount, text: `found ${found}` };
}

/** Each node answers these for itself, also without a majority. The coordinator has the rest. */
export const nodeCalls: Pick<AdminCalls, "events" | "figures" | "nodeList" | "shutdown"> = {
  events: { role: "admin", isInDashboard: true, timeoutMs: ({ waitMs }) => quickMs + waitMs, audit: null },
  figures: { role: "admin", isInDashboard: true, timeoutMs: quickMs, audit: null },
  nodeList: { role: "enrolled", isInDashboard: true, timeoutMs: quickMs, audit: null },
  shutdown: {
    role: "admin",
    endsServer: true,
    timeoutMs: ({ graceMs }) => quickMs + graceMs,
    audit: "shut down",
    event: (_request, _reply, self) => `asked server ${self} to stop`,
  },
};

export const adminCalls: AdminCalls = {
  ...nodeCalls,
  ...clientCalls,
  ...directoryCalls,
  ...feedCalls,
  ...siteCalls,
  ...tierCalls,
  status: { role: "enrolled", ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  health: { role: "enrolled", ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  space: { role: "admin", ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  top: { role: "admin", ...reading, isPolled: true, isInDashboard: true, timeoutMs: ({ windowMs }) => quickMs + windowMs },
  driveList: { role: "enrolled", isInDashboard: true, ...reading, timeoutMs: quickMs },
  driveAdd: {
    role: "admin",
    isInDashboard: true,
    worksWhileDark: true,
    audit: "add drive",
    event: ({ path, node }) => `added the drive ${path}${node === 0 ? "" : ` to server ${node}`}`,
  },
  driveRemove: {
    role: "admin",
    isInDashboard: true,
    audit: "remove drive",
    event: ({ driveId, force }) => `begun to remove the drive ${driveId}${forced(force)}`,
  },
  driveSet: {
    role: "admin",
    isRepeatable: true,
    audit: "set drive class",
    event: ({ drives, driveClass }) =>
      `set the class of ${drives.length === 1 ? `the drive ${drives[0]}` : `${formatCount(drives.length)} drives`} to ${driveClass}`,
  },
  driveReplace: {
    role: "admin",
    isInDashboard: true,
    audit: "replace drive",
    event: ({ oldDriveId, newPath }) => `begun to replace the drive ${oldDriveId} by ${newPath}`,
  },
  encryptionStatus: { role: "admin", ...reading, isInDashboard: true },
  encryptionRotate: {
    role: "admin",
    isRepeatable: true,
    audit: "rotate drive key",
    event: (_, { rotatedCount }) => `given ${formatCount(rotatedCount)} drives a new key`,
  },
  encryptionConvert: {
    role: "admin",
    isRepeatable: true,
    audit: "encrypt drives",
    event: (_, reply) => `encrypted ${formatBytes(reply?.doneBytes ?? 0)} of plain data`,
  },
  scrub: { role: "admin", audit: "scrub", event: (_, last) => (last === undefined ? "asked to scrub" : scrubFindings(last)) },
  fsck: {
    role: "admin",
    isRepeatable: true,
    audit: "fsck",
    event: (_, last) => (last === undefined ? "asked to fsck" : fsckFindings(last)),
  },
  fileInfo: { role: "admin", ...reading },
  nodeJoin: { role: "node", isRepeatable: true, worksWhileDark: true, audit: null },
  nodeDrain: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    audit: "drain node",
    event: ({ number, others, undo }) => `${undo ? "ended" : "begun"} the drain of ${servers(number, others)}`,
  },
  maintenanceStart: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    audit: "start maintenance",
    event: ({ number, others, durationSec, force }) =>
      `put ${servers(number, others)} into maintenance for ${formatDuration(durationSec)}${forced(force)}`,
  },
  maintenanceStop: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    worksWhileDark: true,
    audit: "stop maintenance",
    event: ({ number }, { isUnchanged }) =>
      isUnchanged === true
        ? `asked to end the maintenance of server ${number}, but there was none`
        : `ended the maintenance of server ${number}`,
  },
  maintenanceList: { role: "admin", isInDashboard: true, ...reading },
  rebalance: { role: "admin", isRepeatable: true, audit: "rebalance", event: () => "asked for a rebalance" },
  nodeRemove: {
    role: "admin",
    isInDashboard: true,
    isRepeatable: true,
    audit: "remove node",
    event: ({ number, others, force }) => `removed ${servers(number, others)}${forced(force)}`,
  },
  trustChange: { role: "node", worksWhileDark: true, audit: null },
  workerList: { role: "admin", ...reading, isInDashboard: true, timeoutMs: quickMs },
  workerStart: {
    role: "admin",
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "start worker",
    event: ({ name }) => `started the worker ${name}`,
  },
};

function servers(first: number, others: readonly number[]): string {
  return `server${others.length > 0 ? "s" : ""} ${[first, ...others].join(", ")}`;
}
