/**
 * The drives of the first node of a restored cluster. Until the restore is complete, a record in
 * their state store says how far it is, and no server starts on them.
 */
import { readdir } from "node:fs/promises";
import { ByteReader, ByteWriter, CfsError, silentLogger } from "@cfs/core";
import { appliedKey, entriesPerRun, grantAfter, KvState, mustKnowRules, runOf, tierKey } from "@cfs/namespace";
import type { DriveRecord, KeySpace } from "@cfs/namespace";
import { noUpdate, stateSpace } from "@cfs/replication";
import type { GroupUpdate } from "@cfs/replication";
import { AbandonableIo, RingIo } from "@cfs/storage";
import type { FileGroupLog, MirroredKv } from "@cfs/storage";
import type { ConsistentSet, Head } from "@cfs/tier";
import { openDrives } from "../drives.ts";
import type { OpenDrives } from "../drives.ts";
import { logFileBytes } from "../engine/capacity.ts";
import { openNodeLog } from "../engine/node-log.ts";
import { firstGroup } from "../engine/replicas.ts";
import { clientsOf } from "../engine/shards.ts";
import { openState } from "../main.ts";
import { measureDrives } from "../measure-drives.ts";
import type { MachineParts } from "./open-bucket.ts";
import { encodeSettings, restoreKey } from "./settings.ts";
import type { TierSettings } from "./settings.ts";

export interface RestoreMark {
  /** The cluster that wrote the set, and its head as the restore first saw it. */
  readonly source: string;
  readonly head: Head;
  readonly set: ConsistentSet;
  readonly loadedCount: number;
}

/** Inode numbers of each shard that the new cluster leaves out. */
const skipped = { grantCount: 4, inodesEach: 65_536 };

function inUse(path: string): CfsError {
  return new CfsError("NOT_EMPTY", `${path} holds a file system already`, {
    details: { next: "name empty directories, or run it: cfs server start --data DIR" },
  });
}

export class RestoredDrives {
  readonly drives: OpenDrives;
  readonly kv: MirroredKv;
  readonly #log: FileGroupLog;
  readonly #stack: AsyncDisposableStack;

  private constructor(drives: OpenDrives, kv: MirroredKv, log: FileGroupLog, stack: AsyncDisposableStack) {
    this.drives = drives;
    this.kv = kv;
    this.#log = log;
    this.#stack = stack;
  }

  /** The drives must be empty, or those of a restore that was interrupted. */
  static async open({ clock, random }: MachineParts, data: readonly string[]): Promise<RestoredDrives> {
    // A drive can have fragments without a state or a log. A restore itself writes no fragments.
    for (const path of data) if ((await readdir(`${path}/segments`).catch(() => [])).length > 0) throw inUse(path);
    await using stack = new AsyncDisposableStack();
    const io = new AbandonableIo(await RingIo.open({ poolBytes: 64 << 20, threadCount: 8 }));
    stack.defer(() => io.shutDown());
    const parts = { io, clock, random, logger: silentLogger };
    const drives = await openDrives(parts, data, { isDegraded: false });
    stack.defer(() => drives.close());
    const kv = await openState(parts, drives, () => undefined);
    stack.defer(() => kv.close());
    const isBegun = kv.get(restoreKey) !== null;
    if (!isBegun && (drives.node !== 1 || new KvState(stateSpace(kv, firstGroup, 0)).superblock() !== null)) throw inUse(data.join(", "));
    if (drives.isNew) kv.write([{ key: restoreKey, value: Buffer.from("null") }]);
    await kv.flush({ sync: true });
    const { clusterId, nodeId, list } = drives;
    const fileBytes = logFileBytes(await measureDrives(list));
    const options = { clusterId, nodeId, fileBytes, cacheBytes: 1 << 20, driveName: (id: string) => drives.nameOf(id), isDegraded: false };
    const { log } = await openNodeLog({ ...parts, drives: list, driveClock: clock }, options, () => undefined);
    stack.defer(() => log.close());
    if (!isBegun && log.groups.size > 0) throw inUse(data.join(", "));
    return new RestoredDrives(drives, kv, log, stack.move());
  }

  get mark(): RestoreMark | null {
    const bytes = this.kv.get(restoreKey);
    return bytes && (JSON.parse(Buffer.from(bytes).toString()) as RestoreMark | null);
  }

  /** Null completes the restore. A mark survives a crash only with all records before it. */
  setMark(mark: RestoreMark | null): void {
    this.kv.write([{ key: restoreKey, value: mark && Buffer.from(JSON.stringify(mark)) }]);
  }

  /** Makes the loaded shards those of this cluster, with this node as their only voter. */
  async adopt(shards: readonly KeySpace[], settings: TierSettings): Promise<void> {
    const { clusterId, list } = this.drives;
    const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const updates: GroupUpdate[] = [];
    for (const [shard, space] of shards.entries()) {
      const state = new KvState(space);
      const [superblock, applied] = [state.superblock(), space.get(appliedKey)];
      if (superblock === null || applied === null) throw new CfsError("CORRUPT", `the set lacks shard ${shard}`);
      mustKnowRules(superblock.rulesVersion);
      const drives = shard > 0 ? [] : list.map(({ driveId }, index): DriveRecord => ({ index, id: driveId, node: 1, state: "ok" }));
      // A mount of the lost cluster may still have files open that are newer than the set.
      for (let count = 0; count < skipped.grantCount; count++) superblock.nextInodeCount = grantAfter(superblock, skipped.inodesEach).next;
      state.setSuperblock({ ...superblock, clusterId, nodes: [], drives });
      if (shard === 0) {
        // The first start ends these sessions in the other shards.
        for (const clientId of await clientsOf(state)) state.setSession(clientId, null);
        state.setTierRecord(tierKey, encodeSettings(settings));
      }
      // The new log begins behind the old one, because extents name payloads by their index.
      const index = (runOf(new ByteReader(applied, "applied index").varint()) + 1) * entriesPerRun - 1;
      space.write([...state.encodeDirty(), { key: appliedKey, value: new ByteWriter().varint(index).take() }]);
      const snapshot = { how: "installed", meta: { index, term: 1, configuration } } as const;
      if (!this.#log.groups.has(shard + 1)) updates.push({ ...noUpdate, group: shard + 1, snapshot });
    }
    await this.kv.flush({ sync: true });
    if (updates.length > 0) await this.#log.append(updates);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}
