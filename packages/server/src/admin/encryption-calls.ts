/**
 * The admin calls about encryption. The coordinator only asks the nodes, which read their own keys.
 * It keeps no record: the drives themselves say how far they are, so each call can be repeated.
 */
import { maintenanceService } from "@cfs/api";
import type { DriveEncryption, EncryptionConvertProgress, EncryptionRotateReply } from "@cfs/api";
import type { ClusterDrives, NodeReports, ServingCalls } from "@cfs/cluster";
import { CfsError, pause, waitAtMost } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { driveName, takesData } from "@cfs/drives";
import type { NodeCalls, OwnEncryption } from "@cfs/drives";

export interface EncryptionParts {
  readonly drives: Pick<ClusterDrives, "members">;
  readonly reports: Pick<NodeReports, "of" | "ask" | "nodes">;
  readonly nodeCalls: NodeCalls;
  readonly upkeep: { readonly encryption: OwnEncryption };
  readonly replicas: { readonly self: number };
  readonly clock: Clock;
}

/** A rotation runs the key command twice. */
const callTimeoutMs = 90_000;
const progressMs = 250;

export function encryptionOf({ drives, reports }: Pick<EncryptionParts, "drives" | "reports">): DriveEncryption[] {
  const byNode = new Map(reports.nodes.map((node) => [node, reports.of(node)]));
  return drives.members.map(({ driveId, node, path, fragmentBytes }) => {
    const report = byNode.get(node);
    const isPlain = report?.drives.some((one) => one.driveId === driveId && takesData(one)) === true;
    const other = { driveId, node, path, state: isPlain ? "plain" : "unknown", keyIds: [], plainBytes: isPlain ? fragmentBytes : 0 };
    return report?.encryption.find((one) => one.driveId === driveId) ?? other;
  });
}

/** The state that all drives have at least, by the last reports. It asks no node. */
export function weakestEncryption(parts: Pick<EncryptionParts, "drives" | "reports">): string {
  const states = new Set(encryptionOf(parts).map(({ state }) => state));
  return ["plain", "converting", "unknown", "encrypted"].find((state) => states.has(state)) ?? "unknown";
}

async function current(parts: EncryptionParts): Promise<DriveEncryption[]> {
  await Promise.all(parts.reports.nodes.map((node) => parts.reports.ask(node)));
  return encryptionOf(parts);
}

/** The drives that no call can help. Throws if no server has a key. */
function outOfReach(drives: readonly DriveEncryption[]): string[] {
  const next = "restart it with --drive-key-file or --drive-key-command";
  if (drives.every(({ keyIds }) => keyIds.length === 0))
    throw new CfsError("NO_KEY", "no server has a key for its drives", { details: { next: `for one server after the other: ${next}` } });
  const keyless = new Set(drives.filter(({ state }) => state === "plain").map(({ node }) => `server ${node} has no key; ${next}`));
  return [...keyless, ...drives.filter(({ state }) => state === "unknown").map((drive) => `${driveName(drive, drives)} is not in service`)];
}

async function rotate(parts: EncryptionParts): Promise<EncryptionRotateReply> {
  const { replicas, upkeep, nodeCalls } = parts;
  const before = await current(parts);
  const problems = outOfReach(before);
  const counts = new Map<number, number>();
  const rotateAt = async (node: number): Promise<void> => {
    try {
      const asked =
        node === replicas.self ? upkeep.encryption.rotate() : nodeCalls.call(node, maintenanceService.rotateKey, {}, callTimeoutMs);
      counts.set(node, (await asked).rotatedCount);
    } catch (failure) {
      problems.push(`server ${node}: ${CfsError.from(failure).text}`);
    }
  };
  await Promise.all([...new Set(before.filter(({ keyIds }) => keyIds.length > 0).map(({ node }) => node))].map(rotateAt));
  const drives = await current(parts);
  // Servers may have keys of their own. But who shared a key with others has likely been forgotten.
  const keyIdsAt = (list: readonly DriveEncryption[]): Set<string> =>
    new Set(list.flatMap(({ node, keyIds }) => ((counts.get(node) ?? 0) > 0 ? keyIds : [])));
  const [old, fresh] = [keyIdsAt(before), keyIdsAt(drives)];
  const behind = drives.filter(({ node, keyIds }) => counts.get(node) === 0 && keyIds.some((id) => old.has(id) && !fresh.has(id)));
  problems.push(...new Set(behind.map(({ node }) => `server ${node} has found no new key`)));
  return { rotatedCount: [...counts.values()].reduce((sum, count) => sum + count, 0), problems, drives };
}

/** All servers work at the same time, each on one drive after the other. */
async function* convert(parts: EncryptionParts, bytesPerSecond: number, signal: AbortSignal): AsyncGenerator<EncryptionConvertProgress> {
  const { replicas, upkeep, nodeCalls, clock } = parts;
  const drives = await current(parts);
  const [problems, failures] = [outOfReach(drives), new Map<DriveEncryption, string>()];
  const waiting = drives.filter(({ state }) => state === "converting");
  const progress = { doneBytes: 0, totalBytes: waiting.reduce((sum, { plainBytes }) => sum + plainBytes, 0) };
  const ended = new AbortController();
  const stop = AbortSignal.any([signal, ended.signal]);
  const convertDrive = async (drive: DriveEncryption): Promise<void> => {
    for (let last = { container: 0, plainBytes: drive.plainBytes }; !stop.aborted;) {
      const [request, beganMs] = [{ driveId: drive.driveId, afterContainer: last.container }, clock.monotonicMs()];
      const reply = await (drive.node === replicas.self
        ? upkeep.encryption.convert(request)
        : nodeCalls.call(drive.node, maintenanceService.convertContainer, request, callTimeoutMs));
      const bytes = Math.max(0, last.plainBytes - reply.plainBytes);
      progress.doneBytes += bytes;
      if (reply.container === 0) return;
      if (reply.problem !== "") failures.set(drive, reply.problem);
      last = reply;
      const dueMs = bytesPerSecond === 0 ? 0 : beganMs + (1000 * bytes) / bytesPerSecond;
      while (!stop.aborted && clock.monotonicMs() < dueMs) await pause(clock, Math.min(progressMs, dueMs - clock.monotonicMs()));
    }
  };
  const convertNode = async (own: readonly DriveEncryption[]): Promise<void> => {
    for (const drive of own) await convertDrive(drive).catch((failure: unknown) => failures.set(drive, CfsError.from(failure).text));
  };
  const work = Promise.all([...Map.groupBy(waiting, ({ node }) => node).values()].map(convertNode)).finally(() => ended.abort());
  try {
    for (; !stop.aborted; await waitAtMost(clock, progressMs, work)) yield { ...progress, problems: [] };
    signal.throwIfAborted();
    // With the end of an epoch its calls end. The next one goes on.
    if (nodeCalls.isClosed && failures.size > 0) throw new CfsError("AGAIN", "the servers have changed their roles");
    yield { ...progress, problems: [...problems, ...[...failures].map(([drive, text]) => `${driveName(drive, drives)}: ${text}`)] };
  } finally {
    ended.abort();
  }
}

export function encryptionCalls(parts: EncryptionParts): Pick<ServingCalls, "encryptionStatus" | "encryptionRotate" | "encryptionConvert"> {
  return {
    encryptionStatus: async () => {
      const drives = await current(parts);
      return { isEncrypted: drives.every(({ state }) => state === "encrypted"), drives };
    },
    encryptionRotate: async () => {
      const reply = await rotate(parts);
      if (parts.nodeCalls.isClosed && reply.problems.length > 0) throw new CfsError("AGAIN", "the servers have changed their roles");
      return reply;
    },
    encryptionConvert: ({ bytesPerSecond }, { signal }) => convert(parts, bytesPerSecond, signal),
  };
}
