/** The table of all admin calls. It defines those about servers and drives itself. */
import { counted, formatBytes, formatCount, formatDuration } from "@cfs/core";
import type { DeviceWish, FsckProgress, ScrubProgress } from "../generated/messages.ts";
import { hasNoNames, quickMs, reading } from "./definition.ts";
import type { AdminCalls, Findings } from "./definition.ts";
import { clientCalls } from "./client-calls.ts";
import { directoryCalls } from "./directory-calls.ts";
import { diskCalls } from "./disk-calls.ts";
import { feedCalls } from "./feed-calls.ts";
import { fileCalls } from "./file-calls.ts";
import { fleetCalls } from "./fleet-calls.ts";
import { noticeCalls } from "./notice-calls.ts";
import { kmsCalls } from "./kms-calls.ts";
import { siteCalls } from "./site-calls.ts";
import { originCalls } from "./origin-calls.ts";
import { storeCalls } from "./store-calls.ts";
import { tierCalls } from "./tier-calls.ts";
import { hidden, withoutPath } from "./hidden-names.ts";
import { viewedEvent, viewedStatus, viewedVerdict } from "./viewed-health.ts";

const forced = (force: boolean): string => (force ? ", by force" : "");
const onDevice = (device?: DeviceWish | null): string => (device ? ` with the device ${device.path}${device.wipe ? ", wiped" : ""}` : "");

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
export const nodeCalls: Pick<AdminCalls, "events" | "figures" | "busyTimes" | "nodeList" | "nodeFail" | "shutdown"> = {
  events: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, events: reply.events.map(viewedEvent) }),
    isInDashboard: true,
    timeoutMs: ({ waitMs }) => quickMs + waitMs,
    audit: null,
  },
  figures: { role: "viewer", viewed: hasNoNames, isInDashboard: true, timeoutMs: quickMs, audit: null },
  busyTimes: { role: "viewer", viewed: hasNoNames, timeoutMs: quickMs, audit: null },
  // A tenant knows the servers anyway, and its dashboard needs them when one fails.
  nodeList: {
    role: "enrolled",
    managed: { by: ["tenant-admin"], pathOf: () => null },
    viewed: hasNoNames,
    isInDashboard: true,
    timeoutMs: quickMs,
    audit: null,
  },
  nodeFail: { role: "admin", timeoutMs: quickMs, audit: "fail node", event: ({ number }) => `ended the wait for server ${number}` },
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
  ...kmsCalls,
  ...directoryCalls,
  ...feedCalls,
  ...fileCalls,
  ...fleetCalls,
  ...noticeCalls,
  ...diskCalls,
  ...siteCalls,
  ...originCalls,
  ...storeCalls,
  ...tierCalls,
  status: { role: "enrolled", viewed: viewedStatus, ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  health: {
    role: "enrolled",
    viewed: ({ verdict }) => ({ verdict: verdict && viewedVerdict(verdict) }),
    ...reading,
    isPolled: true,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  space: { role: "viewer", viewed: hasNoNames, ...reading, isPolled: true, isInDashboard: true, timeoutMs: quickMs },
  top: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, directories: reply.directories.map(withoutPath), files: reply.files.map(withoutPath) }),
    ...reading,
    isPolled: true,
    isInDashboard: true,
    timeoutMs: ({ windowMs }) => quickMs + windowMs,
  },
  driveList: { role: "enrolled", viewed: hasNoNames, isInDashboard: true, ...reading, timeoutMs: quickMs },
  driveAdd: {
    role: "operator",
    needsAdmin: ({ device }) => Boolean(device) && "give a drive a raw device",
    isInDashboard: true,
    worksWhileDark: true,
    isJob: true,
    audit: "add drive",
    event: ({ path, node, device }) => `added the drive ${path}${onDevice(device)}${node === 0 ? "" : ` to server ${node}`}`,
  },
  driveRemove: {
    role: "operator",
    needsAdmin: ({ force }) => force && "remove a drive by force",
    isInDashboard: true,
    isJob: true,
    audit: "remove drive",
    event: ({ driveId, force }) => `begun to remove the drive ${driveId}${forced(force)}`,
  },
  safetySet: { role: "admin", isRepeatable: true, audit: "set safety", event: ({ name }) => `set the safety of file data to ${name}` },
  driveSet: {
    role: "operator",
    isRepeatable: true,
    audit: "set drive class",
    event: ({ drives, driveClass }) =>
      `set the class of ${drives.length === 1 ? `the drive ${drives[0]}` : `${formatCount(drives.length)} drives`} to ${driveClass}`,
  },
  driveReplace: {
    role: "operator",
    needsAdmin: ({ device }) => Boolean(device) && "give a drive a raw device",
    isInDashboard: true,
    isJob: true,
    audit: "replace drive",
    event: ({ oldDriveId, newPath, device }) => `begun to replace the drive ${oldDriveId} by ${newPath}${onDevice(device)}`,
  },
  encryptionStatus: { role: "viewer", viewed: hasNoNames, ...reading, isInDashboard: true },
  encryptionRotate: {
    role: "admin",
    isRepeatable: true,
    audit: "rotate drive key",
    event: (_, { rotatedCount }) => `given ${formatCount(rotatedCount)} drives a new key`,
  },
  encryptionConvert: {
    role: "admin",
    isJob: true,
    audit: "encrypt drives",
    event: (_, reply) => `encrypted ${formatBytes(reply?.doneBytes ?? 0)} of plain data`,
  },
  scrub: {
    role: "operator",
    isInDashboard: true,
    isJob: true,
    audit: "scrub",
    event: (_, last) => (last === undefined ? "asked to scrub" : scrubFindings(last)),
  },
  scrubShow: {
    role: "viewer",
    viewed: ({ result, ...rest }) => ({
      ...rest,
      result: result && { ...result, findings: [], omittedCount: result.omittedCount + result.findings.length },
    }),
    ...reading,
    isPolled: true,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  scrubStop: { role: "operator", isInDashboard: true, isRepeatable: true, audit: "stop scrub", event: () => "stopped the scrub" },
  fsck: {
    role: "operator",
    needsAdmin: ({ repair }) => repair && "repair the file system",
    isJob: true,
    audit: "fsck",
    event: (_, last) => (last === undefined ? "asked to fsck" : fsckFindings(last)),
  },
  fsckStop: { role: "operator", isRepeatable: true, audit: "stop fsck", event: () => "stopped fsck" },
  fileInfo: { role: "operator", ...reading },
  nodeJoin: { role: "node", isRepeatable: true, worksWhileDark: true, audit: null },
  nodeDrain: {
    role: "operator",
    needsAdmin: ({ leavesOne }) => leavesOne === true && "shrink the cluster to one server",
    isInDashboard: true,
    isJob: true,
    audit: "drain node",
    event: ({ number, others, undo }) => `${undo ? "ended" : "begun"} the drain of ${servers(number, others)}`,
  },
  maintenanceStart: {
    role: "operator",
    needsAdmin: ({ force }) => force && "start a maintenance by force",
    isInDashboard: true,
    isJob: true,
    audit: "start maintenance",
    event: ({ number, others, durationSec, force }) =>
      `put ${servers(number, others)} into maintenance for ${formatDuration(durationSec)}${forced(force)}`,
  },
  maintenanceStop: {
    role: "operator",
    isInDashboard: true,
    isJob: true,
    worksWhileDark: true,
    audit: "stop maintenance",
    event: ({ number }, { isUnchanged }) =>
      isUnchanged === true
        ? `asked to end the maintenance of server ${number}, but there was none`
        : `ended the maintenance of server ${number}`,
  },
  maintenanceList: { role: "viewer", viewed: hasNoNames, isInDashboard: true, ...reading },
  rebalance: { role: "operator", isJob: true, audit: "rebalance", event: () => "asked for a rebalance" },
  nodeRemove: {
    role: "admin",
    isInDashboard: true,
    isJob: true,
    audit: "remove node",
    event: ({ number, others, force }) => `removed ${servers(number, others)}${forced(force)}`,
  },
  trustChange: { role: "node", worksWhileDark: true, audit: null },
  workerList: {
    role: "viewer",
    viewed: (reply) => ({ ...reply, workers: reply.workers.map((one) => ({ ...one, lastError: hidden(one.lastError) })) }),
    ...reading,
    isInDashboard: true,
    timeoutMs: quickMs,
  },
  preview: { role: "operator", isInDashboard: true, isRepeatable: true, audit: null },
  timeShow: { role: "viewer", viewed: hasNoNames, ...reading, timeoutMs: quickMs },
  timeConfirm: {
    role: "admin",
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "confirm time",
    event: () => "confirmed the time of the cluster",
  },
  upgradeShow: { role: "viewer", viewed: hasNoNames, ...reading, timeoutMs: quickMs },
  upgradeFinish: {
    role: "admin",
    isRepeatable: true,
    audit: "finish upgrade",
    event: (_, { rulesVersion }) => `finished the upgrade to rules version ${rulesVersion}`,
  },
  workerStart: {
    role: "operator",
    worksWhileDark: true,
    timeoutMs: quickMs,
    audit: "start worker",
    event: ({ name }) => `started the worker ${name}`,
  },
};

function servers(first: number, others: readonly number[]): string {
  return `server${others.length > 0 ? "s" : ""} ${[first, ...others].join(", ")}`;
}
