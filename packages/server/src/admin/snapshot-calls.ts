/** The admin calls about snapshots, on the coordinator. */
import type { ScheduleInfo, SnapshotDeleteRequest, SnapshotInfo } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, snapshotName, UsageError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { directoryAt, shownName } from "@cfs/engine";
import type { Ports, ScheduleReport } from "@cfs/engine";
import type { Snapshot } from "@cfs/namespace";
import type { NamedMount } from "@cfs/session/server";
import type { TierHost } from "@cfs/tier";
import { callingGrants, callingTenant, isBelow, limitedRoleOf, needsRole, notManaged } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import type { Policies } from "../policies/policies.ts";
import { recordsAt } from "../policies/policy-paths.ts";
import { TenantRealm } from "../policies/tenant-realm.ts";
import type { RealmPorts } from "../policies/tenant-realm.ts";

export type SnapshotPorts = RealmPorts & Ports<"diffs">;

type SnapshotCalls = Pick<
  ServingCalls,
  "snapshotCreate" | "snapshotList" | "snapshotDelete" | "snapshotDiff" | `schedule${"Set" | "List" | "Remove"}`
>;

export function nameOf(text: string): Name {
  try {
    return snapshotName(text);
  } catch (reason) {
    throw reason instanceof UsageError ? new CfsError("INVALID", reason.message) : reason;
  }
}

export function snapshotInfo(
  { name, path, timeMs, isScheduled, cut, root, lock }: Snapshot,
  ownBytes = 0,
  bucketOnlyBytes = 0,
): SnapshotInfo {
  return {
    name,
    path: shownName(path),
    timeMs,
    isScheduled,
    ownBytes,
    bucketOnlyBytes,
    consistencyPoint: cut,
    inode: root,
    isLocked: lock !== undefined,
  };
}

function scheduleInfo({ root: _root, path, ...rest }: ScheduleReport): ScheduleInfo {
  return { path: shownName(path), ...rest };
}

const relativePath = (path: string): string => shownName(path.slice(1)) || ".";

/** That of a deleted directory comes first. */
async function scheduleAt(engine: Ports<"views" | "snapshots" | "schedules">, path: string): Promise<ScheduleReport> {
  const [report] = await recordsAt(engine, await engine.schedules.list(), path);
  if (report !== undefined) return report;
  throw new CfsError("NOT_FOUND", `${path} has no schedule`, { details: { next: "see: cfs admin snapshot schedule --list" } });
}

/** By request: how far it came under the last roster, whose last command may have been applied. */
const cutsMade = new WeakMap<object, { readonly cut: number; readonly unflushed: readonly NamedMount[] }>();
const removals = new WeakMap<object, Snapshot>();

/** Each round of a replication makes and deletes some of them. */
export function isSnapshotOfSite(name: string): boolean {
  return /^site-[0-9a-f]{8}-/.test(name);
}

/** The replication of a directory finds its snapshots by their names. */
function mustNotBeOfSite(name: Name, caller: Caller): void {
  const held = limitedRoleOf(callingGrants(caller));
  if (held !== null && isSnapshotOfSite(name)) throw needsRole("admin", "make or delete a snapshot of the replication between sites", held);
}

async function create(
  engine: SnapshotPorts,
  request: { readonly name: string; readonly path: string },
  caller: Caller,
): Promise<{ snapshot: SnapshotInfo; unflushed: NamedMount[] }> {
  const { snapshots, views } = engine;
  const name = nameOf(request.name);
  mustNotBeOfSite(name, caller);
  let snapshot = (await snapshots.list()).find(({ cut }) => cut === cutsMade.get(request)?.cut);
  if (snapshot === undefined) {
    await snapshots.directoryNow(request.path);
    const realm = await TenantRealm.of(engine, caller);
    await realm?.mustHaveRoomForSnapshots(1);
    if (realm !== null && (await snapshots.list()).some((one) => one.name === name))
      throw new CfsError("EXISTS", `a snapshot ${name} exists`, { details: { next: "choose another name; all tenants share the names" } });
    ({ snapshot } = await snapshots.create({ name, isScheduled: false }, async (cut, unflushed) => {
      cutsMade.set(request, { cut, unflushed });
      const directory = await directoryAt(views, cut, request.path);
      if (realm !== null && (await realm.pathOf(directory.root)) === null) throw realm.refusal(shownName(directory.path));
      return directory;
    }));
  } else snapshots.onChange("made", snapshot);
  const unflushed = (cutsMade.get(request)?.unflushed ?? []).map(({ clientId, host, mountpoint }) => ({ clientId, host, mountpoint }));
  return { snapshot: snapshotInfo(snapshot), unflushed };
}

async function remove(engine: SnapshotPorts, request: SnapshotDeleteRequest, caller: Caller): Promise<Snapshot> {
  const { snapshots } = engine;
  const begun = removals.get(request);
  if (begun !== undefined && !(await snapshots.list()).some(({ cut }) => cut === begun.cut)) {
    // The roster has ended in the middle of the deletion, and its notes of holds are gone.
    await snapshots.dropVoidCuts();
    await snapshots.holds.whenEarlierEnded();
    return begun;
  }
  const snapshot = begun ?? (await snapshots.named(nameOf(request.name)));
  if (request.below !== undefined && !isBelow(shownName(snapshot.path), request.below))
    throw notManaged(`the snapshot ${snapshot.name}`, request.below);
  mustNotBeOfSite(snapshot.name, caller);
  const realm = await TenantRealm.of(engine, caller);
  if (realm !== null && (await realm.pathOfSnapshot(snapshot)) === null) throw realm.refusal(`the snapshot ${snapshot.name}`);
  removals.set(request, snapshot);
  return snapshots.remove(snapshot.name, snapshot.cut);
}

export function snapshotCalls(engine: SnapshotPorts, policies: Policies, tier: Pick<TierHost, "lead">): SnapshotCalls {
  const { snapshots, heldSpace, diffs, schedules } = engine;
  return {
    snapshotCreate: (request, context) => {
      const work = (): ReturnType<typeof create> => create(engine, request, context);
      // Nothing may get between the count of a tenant's snapshots and the new one.
      return callingTenant(context) === null ? work() : policies.inTurn(work);
    },
    snapshotList: async ({ waitMs }) => {
      const { totalBytes: heldBytes, ownBytes, isCurrent } = await heldSpace.everywhere(waitMs);
      const [own, inBucket] = [new Map(ownBytes), new Map(tier.lead?.snapshotShare.cutBytes)];
      return {
        snapshots: (await snapshots.list()).map((one) => snapshotInfo(one, own.get(one.cut), inBucket.get(one.cut))),
        heldBytes,
        isCurrent,
      };
    },
    async *snapshotDiff({ from, to }, { signal }) {
      const first = await snapshots.named(nameOf(from));
      const second = to === "" ? null : await snapshots.named(nameOf(to));
      if (second === null) await snapshots.flushMounts();
      for await (const { changes, readCount } of diffs.between(first, second, signal)) {
        const shown = changes.map(({ path, oldPath, ...rest }) => ({
          ...rest,
          path: relativePath(path),
          oldPath: oldPath === undefined ? "" : relativePath(oldPath),
        }));
        yield { changes: shown, readCount };
      }
    },
    scheduleSet: async ({ path, everyMs, keepCount, keepDailyCount }, context) => {
      const given = { "snapshots.every": everyMs, "snapshots.keep": keepCount, "snapshots.keep-daily": keepDailyCount };
      await policies.as(context).put("schedule", await snapshots.directoryNow(path), given);
      return { schedule: scheduleInfo(await scheduleAt(engine, path)) };
    },
    scheduleList: async (_request, context) => {
      const realm = await TenantRealm.of(engine, context);
      const shown: ScheduleInfo[] = [];
      for (const report of await schedules.list()) if (realm === null || (await realm.holds(report))) shown.push(scheduleInfo(report));
      return { schedules: shown };
    },
    scheduleRemove: async ({ path }, context) => {
      // A mount may still hold a rename of the directory.
      await snapshots.flushMounts();
      const report = await scheduleAt(engine, path);
      await policies.as(context).remove("schedule", report);
      return { schedule: scheduleInfo(report) };
    },
    snapshotDelete: async (request, context) => ({ snapshot: snapshotInfo(await remove(engine, request, context)) }),
  };
}
