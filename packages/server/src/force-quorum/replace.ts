/**
 * Gives a survivor a new journal and a new state. The old ones move to `DRIVE/before-repair/TIME`,
 * and the fragments stay as they are.
 *
 * Invariant: it runs only under the mark of repair-mark.ts, and begins anew after a kill. Once the
 * old folder has moved, whatever lies in its place is from an interrupted attempt.
 */
import { existsSync } from "node:fs";
import { link, mkdir, rm } from "node:fs/promises";
import { dirname } from "node:path";
import { JournalMarks } from "@cfs/cluster";
import { ByteWriter, CfsError } from "@cfs/core";
import { logFileBytes, measureDrives, readRegistry, writeRegistry } from "@cfs/drives";
import { firstGroup, openNodeLog } from "@cfs/engine";
import { appliedKey } from "@cfs/namespace";
import { noUpdate, stateSpace } from "@cfs/replication";
import type { GroupUpdate } from "@cfs/replication";
import { secretsName } from "@cfs/trust";
import { recordPages } from "@cfs/tier/recovery";
import { withdrawNote } from "../lone-drive-note.ts";
import { openState } from "../main.ts";
import { replacedName } from "../repair-mark.ts";
import type { OwnSurvivor } from "./own-survivor.ts";
import { writesOf } from "./survivor-calls.ts";
import type { Order } from "./survivor-calls.ts";

async function moveAside({ paths, parts: { io } }: OwnSurvivor, { timeMs }: Order): Promise<void> {
  for (const path of paths) {
    const folder = `${path}/${replacedName}/${new Date(timeMs).toISOString().replaceAll(":", "")}`;
    await mkdir(folder, { recursive: true, mode: 0o700 });
    for (const parent of [dirname(folder), path]) await io.syncDirectory(parent);
    if (existsSync(`${path}/${secretsName}`) && !existsSync(`${folder}/${secretsName}`))
      await link(`${path}/${secretsName}`, `${folder}/${secretsName}`);
    for (const name of ["journal", "state"]) {
      if (existsSync(`${folder}/${name}`)) await rm(`${path}/${name}`, { recursive: true, force: true });
      else await io.rename(`${path}/${name}`, `${folder}/${name}`);
      await io.makeDirectory(`${path}/${name}`);
    }
    await io.syncDirectory(path);
  }
}

/** The old state of a drive that comes back later would win against the new one. */
async function forgetAbsentDrives({ paths, drives: { nodeId, list }, parts }: OwnSurvivor): Promise<void> {
  const registry = await readRegistry(paths, nodeId);
  if (registry === null) return;
  const drives = registry.drives.map((one) =>
    list.some(({ driveId }) => driveId === one.driveId) ? one : { ...one, state: "removed" as const },
  );
  await writeRegistry(paths, { nodeId, drives, sequence: registry.sequence + 1 }, parts.logger);
}

/** The others begin as nodes that have just joined, and the leader sends them their replicas. */
function firstUpdates({ leader, term, indexes }: Order, isLeader: boolean): GroupUpdate[] {
  return indexes.map((leaderIndex, shard) => {
    const index = isLeader ? leaderIndex : Number(shard === 0);
    const configuration = { voters: index === 0 ? [] : [leader], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const meta = { index, term: isLeader ? term : index, configuration };
    return { ...noUpdate, group: shard + 1, hardState: { term, vote: 0, commit: index }, snapshot: { how: "installed", meta } };
  });
}

export async function replaceMetadata(own: OwnSurvivor, order: Order): Promise<void> {
  const { parts, drives } = own;
  const { clusterId, nodeId, list } = drives;
  const isLeader = drives.node === order.leader;
  if (isLeader && !existsSync(`${own.workPath}/new/CURRENT`))
    throw new CfsError("NOT_FOUND", "none of these drives has the state that the repair has prepared", {
      details: { next: "name the same drives as before" },
    });
  await withdrawNote(parts.logger, drives);
  await moveAside(own, order);
  await forgetAbsentDrives(own);
  await using stack = new AsyncDisposableStack();
  const store = stack.adopt(await openState(parts, drives, () => undefined), (open) => open.close());
  store.endWaitsForSpace();
  if (isLeader) {
    for await (const page of recordPages(await own.openStore("new", stack), null)) {
      store.write(page);
      await store.whenRoom();
    }
  } else stateSpace(store, firstGroup, 0).write([...writesOf(order.tables), { key: appliedKey, value: new ByteWriter().varint(1).take() }]);
  const fileBytes = logFileBytes(await measureDrives(list));
  const options = { clusterId, nodeId, fileBytes, cacheBytes: 1 << 20, driveName: (id: string) => drives.nameOf(id), isDegraded: false };
  const { log } = await openNodeLog({ ...parts, drives: list, driveClock: parts.clock }, options, () => undefined);
  stack.defer(() => log.close());
  // The new journal counts from 1, so the marks of the old one must be void.
  await JournalMarks.open({ ...parts, log, store, onFailed: () => undefined }, { nodeId, acceptsOldDrives: true });
  await log.append(firstUpdates(order, isLeader));
  await store.flush({ sync: true });
  if (order.secrets !== null) await own.secretsFiles.write({ ...order.secrets, version: (own.secrets?.version ?? 0) + 1 });
}
