/**
 * The drives of the first node of a restored cluster. Until the restore is complete, a record in
 * their state store says how far it is, and no server starts on them.
 */
import { readdir } from "node:fs/promises";
import { ByteWriter, CfsError, silentLogger } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { directoryError, logFileBytes, measureDrives, openDrives } from "@cfs/drives";
import type { OpenDrives } from "@cfs/drives";
import { clientsOf, firstGroup, openNodeLog } from "@cfs/engine";
import {
  appliedKey,
  applyCommand,
  entriesPerRun,
  KvState,
  mustKnowRules,
  pastLostCounts,
  runOf,
  tierKey,
  tierStampsKey,
} from "@cfs/namespace";
import type { DriveRecord, KeySpace } from "@cfs/namespace";
import { ChangedKeys, RecentTerms, noUpdate, stateSpace } from "@cfs/replication";
import type { FileGroupLog, GroupUpdate } from "@cfs/replication";
import { AbandonableIo, DeviceIo, RingIo } from "@cfs/storage";
import type { BufferPool, DeviceWish, DriveKeys, KeySource, MirroredKv } from "@cfs/storage";
import { encodeSettings, restoreKey } from "@cfs/tier";
import type { TierSettings } from "@cfs/tier";
import type { ConsistentSet, Head } from "@cfs/tier/bucket";
import type { MachineParts, SetLoader, Stamp } from "@cfs/tier/recovery";
import { encodeStamps } from "@cfs/tier/recovery";
import { openDriveKeys } from "../encrypted-places.ts";
import { openState } from "../main.ts";

export interface RestoreMark {
  /** The cluster that wrote the set, and its head as the restore first saw it. */
  readonly source: string;
  readonly head: Head;
  readonly set: ConsistentSet;
  readonly loadedCount: number;
}

function inUse(path: string): CfsError {
  return new CfsError("NOT_EMPTY", `${path} holds a file system already`, {
    details: { next: "name empty directories, or run it: cfs server start --data DIR" },
  });
}

/** Finds most wrong directories, and changes nothing. */
export async function checkDirectories(data: readonly string[]): Promise<void> {
  for (const path of data) {
    const names = await readdir(path).catch((reason: unknown) => Promise.reject(directoryError(path, reason)));
    // A drive can have fragments without a state or a log. A restore itself writes no fragments.
    if (names.includes("segments") && (await readdir(`${path}/segments`)).length > 0) throw inUse(path);
  }
}

export class RestoredDrives {
  readonly drives: OpenDrives;
  readonly keys: DriveKeys;
  readonly kv: MirroredKv;
  readonly pool: BufferPool;
  readonly #log: FileGroupLog;
  readonly #stack: AsyncDisposableStack;

  private constructor(
    { drives, keys, kv, pool }: Pick<RestoredDrives, "drives" | "keys" | "kv" | "pool">,
    log: FileGroupLog,
    stack: AsyncDisposableStack,
  ) {
    this.drives = drives;
    this.keys = keys;
    this.kv = kv;
    this.pool = pool;
    this.#log = log;
    this.#stack = stack;
  }

  /** The drives must be empty, or those of a restore that was interrupted. */
  static async open(
    { clock, random }: MachineParts,
    data: readonly string[],
    driveKey?: KeySource,
    devices?: ReadonlyMap<string, DeviceWish>,
  ): Promise<RestoredDrives> {
    await checkDirectories(data);
    await using stack = new AsyncDisposableStack();
    const below = stack.use(new DeviceIo({ io: await RingIo.open({ poolBytes: 64 << 20, threadCount: 8 }), clock, logger: silentLogger }));
    const keys = await openDriveKeys({ io: below, clock, random, logger: silentLogger }, { data, driveKey });
    const io = new AbandonableIo(keys.io);
    const parts = { io, keys, clock, random, logger: silentLogger };
    const drives = await openDrives(parts, data, { isDegraded: false, devices });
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
    return new RestoredDrives({ drives, keys, kv, pool: io.pool }, log, stack.move());
  }

  get mark(): RestoreMark | null {
    const bytes = this.kv.get(restoreKey);
    return bytes && (JSON.parse(Buffer.from(bytes).toString()) as RestoreMark | null);
  }

  /** Of the head that the restore writes. */
  get stamp(): Stamp {
    return { writer: this.drives.clusterId, revision: 0 };
  }

  /** A mark survives a crash only with all records before it. */
  setMark(mark: RestoreMark): void {
    this.kv.write([{ key: restoreKey, value: Buffer.from(JSON.stringify(mark)) }]);
  }

  /** Makes the loaded shards those of this cluster, with this node as their only voter. */
  async adopt({ chains, spaces }: SetLoader, settings: TierSettings): Promise<void> {
    const { clusterId, list } = this.drives;
    const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
    const updates: GroupUpdate[] = [];
    const changes = new ChangedKeys(this.kv);
    for (const { shard, index: afterIndex, term } of chains) {
      const space = spaces[shard] as KeySpace;
      const state = new KvState(space);
      const superblock = state.superblock();
      if (superblock === null) throw new CfsError("CORRUPT", `the set lacks shard ${shard}`);
      mustKnowRules(superblock.rulesVersion);
      const drives = shard > 0 ? [] : list.map(({ driveId }, index): DriveRecord => ({ index, id: driveId, node: 1, state: "ok" }));
      // A mount of the lost cluster may still have files open that are newer than the set.
      state.setSuperblock({ ...pastLostCounts(superblock, 0), clusterId, nodes: [], drives, spreading: undefined });
      if (shard === 0) {
        // The first start ends these sessions in the other shards.
        for (const clientId of await clientsOf(state)) state.setSession(clientId, null);
        state.setTierRecord(tierKey, encodeSettings(settings));
        state.setTierRecord(tierStampsKey, encodeStamps({ known: [this.stamp], timeMs: null }));
      }
      // The new log begins behind the old one, because extents name payloads by their index.
      const index = (runOf(afterIndex + 1) + 1) * entriesPerRun - 1;
      const batch = [...state.encodeDirty(), { key: appliedKey, value: new ByteWriter().varint(index).take() }];
      // With this the first set of the new cluster continues the restored one.
      changes.note({ group: shard + 1, afterIndex, index }, batch);
      new RecentTerms(this.kv, shard + 1).note(afterIndex, term);
      space.write(batch);
      const snapshot = { how: "installed", meta: { index, term: 1, configuration } } as const;
      if (!this.#log.groups.has(shard + 1)) updates.push({ ...noUpdate, group: shard + 1, snapshot });
    }
    await this.kv.flush({ sync: true });
    if (updates.length > 0) await this.#log.append(updates);
  }

  /** From now on a server starts on the drives, and expects these mounts. */
  async complete(clientIds: readonly ClientId[]): Promise<void> {
    const space = stateSpace(this.kv, firstGroup, 0);
    const state = new KvState(space);
    for (const clientId of clientIds) applyCommand(state, { type: "openSession", clientId }, { clientId: null, payloadIndex: null });
    // These mounts have leases in shards that have no record of them.
    applyCommand(state, { type: "recordHolders", areRecorded: false }, { clientId: null, payloadIndex: null });
    space.write(state.encodeDirty());
    this.kv.write([{ key: restoreKey, value: null }]);
    await this.kv.flush({ sync: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}
