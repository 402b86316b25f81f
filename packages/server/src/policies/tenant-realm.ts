/**
 * What belongs to the tenant whose administrator makes a call, on the coordinator.
 *
 * Invariant: the inode of the tenant's directory decides. Stored paths are old after a rename, and
 * another tenant can have them by now. A realm remembers what it has read, so it serves one check.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { isDeleted, mustFitTenantQuota, ViewTree } from "@cfs/engine";
import type { Directory, Ports } from "@cfs/engine";
import { live, snapshotsMax } from "@cfs/namespace";
import type { Snapshot, Tenant } from "@cfs/namespace";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { spelledPath } from "./policy-paths.ts";

export type RealmPorts = Ports<"shards" | "views" | "snapshots" | "schedules" | "heldSpace" | "quotas">;

/** The tables of the cluster have limits. The administrator of a tenant fills a tenth at most. */
export const tenantShares = { snapshots: 200, keys: 100, trash: 16, cache: 16, settings: 100 } as const;

/** Places in the table of snapshots that the administrators of all tenants leave free. */
const reservedSnapshots = 300;

export function shareUsedUp(name: string, max: number, what: string): CfsError {
  const next = "remove some, or ask an administrator of the cluster, who has no such limit";
  return new CfsError("NO_SPACE", `the tenant ${name} can have ${max} ${what} at most`, { details: { next } });
}

export class TenantRealm {
  readonly tenant: Tenant;
  /** Bytes. Null while its directory is deleted. */
  readonly path: string | null;
  readonly #engine: RealmPorts;
  readonly #tree: ViewTree;

  private constructor(engine: RealmPorts, tenant: Tenant, path: string | null) {
    this.tenant = tenant;
    this.path = path;
    this.#engine = engine;
    this.#tree = new ViewTree(engine.views, live, tenant.root);
  }

  /** Null unless the caller is the administrator of a tenant. */
  static async of(engine: RealmPorts, caller: Caller): Promise<TenantRealm | null> {
    const id = callingTenant(caller);
    if (id === null) return null;
    const tenant = engine.shards.first.state.trust().tenants.get(id);
    if (tenant === undefined) throw new CfsError("NOT_PERMITTED", "your tenant was removed; ask an administrator of the cluster");
    return new TenantRealm(engine, tenant, await new ViewTree(engine.views, live, rootInode).pathOfDirectory(tenant.root));
  }

  refusal(what: string): CfsError {
    const next =
      this.path === null
        ? "its directory was deleted; ask an operator to restore it"
        : `name ${spelledPath(this.path)} or something in it, without ".." and ".snapshots"; the rest needs the role operator or admin`;
    return new CfsError("NOT_PERMITTED", `you manage only the tenant ${this.tenant.name}, and not ${what}`, { details: { next } });
  }

  /** Where the directory is now; null if it lies outside. */
  async pathOf(root: InodeNumber): Promise<string | null> {
    return this.#whole(await this.#tree.pathOfDirectory(root));
  }

  /** Null for a snapshot of anything else, and for one from before the tenant was made. */
  async pathOfSnapshot({ cut, root, timeMs }: Snapshot): Promise<string | null> {
    if (timeMs < this.tenant.createdSec * 1000) return null;
    return this.#whole(await new ViewTree(this.#engine.views, cut, this.tenant.root).pathOfDirectory(root));
  }

  #whole(below: string | null): string | null {
    return below === null ? null : (this.path ?? this.tenant.path) + below;
  }

  /**
   * The setting of a deleted directory waits for a new one at its path, so there the path counts.
   */
  async holds({ root, path }: Directory): Promise<boolean> {
    if ((await this.pathOf(root)) !== null) return true;
    return this.path !== null && path.startsWith(`${this.path}/`) && isDeleted(this.#engine.views, root);
  }

  /** A schedule counts with all that it will keep. `without`: the schedule that is replaced. */
  async mustHaveRoomForSnapshots(moreCount: number, without?: InodeNumber): Promise<void> {
    const scheduled = new Set([without]);
    let count = moreCount;
    for (const schedule of await this.#engine.schedules.list()) {
      if (schedule.root === without || !(await this.holds(schedule))) continue;
      scheduled.add(schedule.root);
      count += schedule.keepCount + schedule.keepDailyCount;
    }
    for (const snapshot of await this.#engine.snapshots.list())
      if (!(snapshot.isScheduled && scheduled.has(snapshot.root)) && (await this.pathOfSnapshot(snapshot)) !== null) count++;
    if (count > tenantShares.snapshots)
      throw shareUsedUp(this.tenant.name, tenantShares.snapshots, "snapshots, with those that its schedules keep,");
    await this.#mustLeaveReserve(moreCount, without);
    await mustFitTenantQuota(this.#engine, this.tenant.root);
  }

  async #mustLeaveReserve(moreCount: number, without?: InodeNumber): Promise<void> {
    const schedules = (await this.#engine.schedules.list()).filter(({ root }) => root !== without);
    const scheduled = new Set([without, ...schedules.map(({ root }) => root)]);
    const others = (await this.#engine.snapshots.list()).filter(({ isScheduled, root }) => !isScheduled || !scheduled.has(root));
    const keptCount = schedules.reduce((sum, { keepCount, keepDailyCount }) => sum + keepCount + keepDailyCount, 0);
    if (moreCount + keptCount + others.length <= snapshotsMax - reservedSnapshots) return;
    throw new CfsError("NO_SPACE", `the last ${reservedSnapshots} snapshots of the cluster are reserved for its operators`, {
      details: { next: "delete some of yours, let your schedules keep fewer, or ask an operator" },
    });
  }
}
