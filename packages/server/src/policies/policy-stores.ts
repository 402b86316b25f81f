/** Joins each policy of the table of settings with the records that the engine keeps for it. */
import { CfsError, policyTable } from "@cfs/core";
import type { ErrorCode, InodeNumber, PolicyName, Settings, SettingsPatch, StorageSetting } from "@cfs/core";
import { agesMax, successorOf } from "@cfs/engine";
import type { Directory, Ports } from "@cfs/engine";
import { keepRootsMax, quotasMax, snapshotsMax, trashRootsMax } from "@cfs/namespace";
import type { Account, Limit, Quota } from "@cfs/namespace";

export type StorePorts = Ports<
  "views" | "snapshots" | "schedules" | "keep" | "trash" | "trees" | "quotas" | "storage" | "reduction" | "recompressor"
>;

/** Its directory may have been moved or deleted since it had this path. */
export interface PolicyRecord extends Directory {
  readonly settings: Settings;
}

export type PolicyRecords = ReadonlyMap<InodeNumber, PolicyRecord>;

/** A limit for all records of a policy together. */
interface Room {
  readonly max: number;
  readonly unit: string;
  readonly code: ErrorCode;
  readonly usedBy: (records: PolicyRecords) => number;
}

export interface PolicyStore {
  readonly room: Room;
  read(engine: StorePorts): PolicyRecord[] | Promise<PolicyRecord[]>;
  /**
   * The settings of one directory, and the room that all records use. A plan then reads no others.
   * Only for a policy that is not passed on, and whose checks look at no other directory.
   */
  readOne?(engine: StorePorts, root: InodeNumber): Promise<{ readonly settings: Settings | null; readonly used: number }>;
  /** `settings` is whole and checked. `given` is the part that the administrator has named. */
  write(engine: StorePorts, directory: Directory, settings: Settings, given: SettingsPatch): Promise<unknown>;
  remove(engine: StorePorts, directory: Directory): Promise<unknown>;
  /** Throws what `write` or `remove` would throw for the state of the directory. */
  check?(engine: StorePorts, directory: Directory, isWanted: boolean): Promise<void>;
}

const roomFor = (max: number, unit: string): Room => ({ max, unit, code: "NO_SPACE", usedBy: ({ size }) => size });

export function quotaSettings({ bytes, inodes, graceSec }: Quota): Settings {
  return {
    "quota.bytes": bytes.hard || undefined,
    "quota.inodes": inodes.hard || undefined,
    "quota.soft-bytes": bytes.soft || undefined,
    "quota.soft-inodes": inodes.soft || undefined,
    "quota.grace": graceSec,
  };
}

/** A grace period goes on while its soft limit stays the same. */
export function quotaOf({ kind, id }: Account, old: Quota | null, settings: Settings | null): Quota {
  if (settings === null) throw new CfsError("INVALID", "a quota needs a limit above 0");
  const limitOf = (was: Limit | undefined, hard = 0, soft = 0): Limit => ({
    hard,
    soft,
    overSinceSec: soft === was?.soft ? was.overSinceSec : 0,
  });
  const bytes = limitOf(old?.bytes, settings["quota.bytes"], settings["quota.soft-bytes"]);
  const inodes = limitOf(old?.inodes, settings["quota.inodes"], settings["quota.soft-inodes"]);
  return { kind, id, bytes, inodes, graceSec: settings["quota.grace"] ?? 0 };
}

export function storageOf({ redundancy, "redundancy.after": restSec, placement }: Settings): StorageSetting {
  return { ...(redundancy && { redundancy }), ...(restSec !== undefined && { restSec }), ...(placement && { placement }) };
}

export const policyStores: Readonly<Record<PolicyName, PolicyStore>> = {
  quota: {
    room: roomFor(quotasMax, "quotas"),
    read: async ({ quotas }) =>
      (await quotas.listOfDirectories()).map((quota) => ({ root: quota.id as InodeNumber, path: "", settings: quotaSettings(quota) })),
    // Each volume of Kubernetes has a quota.
    readOne: async ({ quotas }, root) => {
      const { quota, count } = await quotas.ofDirectory(root);
      return { settings: quota && quotaSettings(quota), used: count };
    },
    write: ({ quotas }, { root: id, path }, settings) =>
      quotas.set({ kind: "directory", id }, path, (old) => quotaOf({ kind: "directory", id }, old, settings)),
    remove: ({ quotas }, { root: id }) => quotas.remove({ kind: "directory", id }),
  },
  reduction: {
    room: {
      max: agesMax,
      unit: "different ages for zstd",
      code: "INVALID",
      usedBy: (records) => new Set([...records.values()].flatMap(({ settings }) => settings["compress.after"] ?? [])).size,
    },
    read: async ({ trees }) =>
      (trees.wasEverUsed ? await trees.listAll() : []).flatMap(({ root, path, reduce }) =>
        reduce ? { root, path, settings: { dedupe: reduce.dedupe, compress: reduce.compress, "compress.after": reduce.afterSec } } : [],
      ),
    write: async ({ reduction, recompressor }, { root, path }, { dedupe, compress, "compress.after": afterSec }, given) => {
      const setting = {
        ...(dedupe !== undefined && { dedupe }),
        ...(compress && { compress }),
        ...(afterSec !== undefined && { afterSec }),
      };
      await reduction.set(root, path, setting);
      if (given.compress === "zstd") await recompressor.restart();
    },
    remove: ({ reduction }, { root, path }) => reduction.set(root, path, {}),
  },
  storage: {
    room: roomFor(10_000, "directories with a redundancy or a placement"),
    read: async ({ storage }) =>
      (await storage.list()).map(({ root, path, own: { redundancy, restSec, placement } }) => ({
        root,
        path,
        settings: { redundancy, "redundancy.after": restSec, placement },
      })),
    write: ({ storage }, { root, path }, settings) => storage.set(root, path, storageOf(settings)),
    remove: ({ storage }, { root, path }) => storage.set(root, path, {}),
  },
  trash: {
    room: roomFor(trashRootsMax, "directories with a trash"),
    read: ({ trash }) => trash.roots.map(({ root, path, keepMs }) => ({ root, path, settings: { trash: keepMs } })),
    // A record with the same path is that of a directory that was deleted or moved. It stays.
    write: ({ trash }, { root, path }, { trash: keepMs = 0 }) =>
      trash.change((old) => [...old.filter((one) => one.root !== root), { root, path, keepMs }]),
    remove: async ({ snapshots, trash }, { root }) => {
      // What was deleted before the command still goes to the trash.
      await snapshots.flushMounts();
      await trash.whenJudged();
      await trash.change((old) => old.filter((one) => one.root !== root));
    },
  },
  retention: {
    room: roomFor(keepRootsMax, "retention defaults"),
    read: ({ keep }) =>
      keep.directories.settings.defaults.map((one) => ({ ...one, settings: { retention: one.keepSec, "retention.after": one.afterSec } })),
    write: ({ keep }, { root, path }, { retention: keepSec = 0, "retention.after": afterSec = 0 }) =>
      keep.directories.setDefault({ root, path, keepSec, afterSec }),
    remove: ({ keep }, directory) => keep.directories.removeDefault(directory),
  },
  cache: {
    room: roomFor(keepRootsMax, "cache directories"),
    read: ({ keep }) =>
      keep.directories.settings.caches.map((one) => ({
        ...one,
        settings: { "cache.ttl": one.ttlSec || undefined, "cache.size": one.sizeBytes || undefined },
      })),
    write: ({ keep }, { root, path }, { "cache.ttl": ttlSec = 0, "cache.size": sizeBytes = 0 }) =>
      keep.directories.setCache({ root, path, ttlSec, sizeBytes }),
    remove: ({ keep }, directory) => keep.directories.removeCache(directory),
    check: ({ keep }, directory, isWanted) => keep.directories.checkCache(directory, isWanted),
  },
  schedule: {
    room: {
      // A schedule makes its next snapshot before the oldest goes.
      max: snapshotsMax - 1,
      unit: "scheduled snapshots",
      code: "INVALID",
      usedBy: (records) =>
        [...records.values()].reduce(
          (sum, { settings }) => sum + (settings["snapshots.keep"] ?? 0) + (settings["snapshots.keep-daily"] ?? 0),
          0,
        ),
    },
    read: async ({ schedules }) =>
      (await schedules.list()).map((one) => ({
        ...one,
        settings: { "snapshots.every": one.everyMs, "snapshots.keep": one.keepCount, "snapshots.keep-daily": one.keepDailyCount },
      })),
    write: ({ schedules }, { root, path }, settings) => {
      const { "snapshots.every": everyMs = 0, "snapshots.keep": keepCount = 0, "snapshots.keep-daily": keepDailyCount = 0 } = settings;
      return schedules.set({ root, path, everyMs, keepCount, keepDailyCount });
    },
    remove: ({ schedules }, { root }) => schedules.remove(root),
  },
};

/**
 * By the directory that each holds for. That is not the record's `root` while the engine has yet to
 * pass it on from a deleted directory.
 */
export async function readRecords(engine: StorePorts, policy: PolicyName): Promise<Map<InodeNumber, PolicyRecord>> {
  const stored = await policyStores[policy].read(engine);
  const records = new Map(stored.map((record) => [record.root, record]));
  for (const record of policyTable[policy].isPassedOn ? stored.toReversed() : []) {
    const successor = await successorOf(engine.views, record);
    if (successor === null || records.has(successor)) continue;
    records.delete(record.root);
    records.set(successor, record);
  }
  return records;
}

/** `unread`: the room that the other records use. */
export function mustHaveRoom(policy: PolicyName, records: PolicyRecords, unread = 0): void {
  const { max, unit, code, usedBy } = policyStores[policy].room;
  const used = unread + usedBy(records);
  const next = "remove or lower other settings; see: cfs policy list";
  if (used > max) throw new CfsError(code, `this would make ${used} ${unit}, and the limit is ${max}`, { details: { next } });
}
