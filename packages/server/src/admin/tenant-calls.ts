/** The admin calls about tenants, on the coordinator. */
import type { Tenant as TenantRecord } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, rootInode, Serial, shownText, tenantBehind } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { tenantsMax } from "@cfs/namespace";
import type { Tenant, TenantChange, TrustBook } from "@cfs/namespace";
import { commitTrust } from "./trust-command.ts";
import { checkedLimits, noLimits } from "./checked-limits.ts";

export interface TenantCallsParts {
  readonly engine: Ports<"shards" | "sessions" | "snapshots" | "discards" | "trees" | "rates">;
  readonly clock: Clock;
  readonly random: Random;
  /** Null without certificates. */
  readonly trust: () => object | null;
}

const namePattern = /^[a-z0-9][a-z0-9._-]{0,62}$/i;

export function tenantNamed({ tenants }: TrustBook, name: string): Tenant {
  const found = [...tenants.values()].find((tenant) => tenant.name === name);
  if (found !== undefined) return found;
  throw new CfsError("NOT_FOUND", `there is no tenant called ${shownText(name)}`, { details: { next: "see: cfs admin tenant list" } });
}

function recordsOf({ enrolments }: TrustBook, tenants: readonly Tenant[]): TenantRecord[] {
  const machines = Map.groupBy(enrolments.values(), ({ grants, revokedSec }) => (revokedSec === null ? tenantBehind(grants) : ""));
  return tenants.map(({ id, name, root, path, createdSec, bytesPerSec, opsPerSec, weight, latencyMs }) => {
    const limits = { bytesPerSec, opsPerSec, weight, latencyMs };
    return { id, name, path: shownName(path), createdSec, limits, machineCount: machines.get(id)?.length ?? 0, inode: root };
  });
}

function mustFit({ tenants }: TrustBook, { name, root }: Tenant): void {
  if (root === rootInode) throw new CfsError("INVALID", "the directory of a tenant lies below the root of the file system");
  if (tenants.size >= tenantsMax) throw new CfsError("NO_SPACE", `a cluster has ${tenantsMax} tenants at most`);
  const other = [...tenants.values()].find((one) => one.name === name || one.root === root);
  if (other === undefined) return;
  const next = other.name === name ? "choose another name, or change its limits with: cfs admin tenant set" : "choose another directory";
  throw new CfsError("EXISTS", `tenant ${other.name} exists, and has ${shownName(other.path)}`, { details: { next } });
}

/** `isWithin`: whether the directory of the first one is in that of the second. */
function mustBeApart({ tenants }: TrustBook, tenant: Tenant, isWithin: (inner: Tenant, outer: Tenant) => boolean): void {
  const other = [...tenants.values()].find((one) => one.id !== tenant.id && (isWithin(one, tenant) || isWithin(tenant, one)));
  if (other !== undefined)
    throw new CfsError("INVALID", `tenant ${other.name} has ${shownName(other.path)}, and no tenant may reach the files of another`);
}

const isBelowByPath = (inner: Tenant, outer: Tenant): boolean => inner.path.startsWith(`${outer.path}/`);

/** A machine of the tenant must find all files marked, so this waits for the walk. */
async function makeTree({ trees, shards }: Ports<"shards" | "trees">, tenant: Tenant): Promise<void> {
  const { state } = shards.first;
  mustBeApart(state.trust(), tenant, isBelowByPath);
  await trees.make(tenant.root, tenant.path, "tenant");
  await trees.whenCounted(tenant.root);
  // The directory of a tenant may have been renamed.
  mustBeApart(state.trust(), tenant, (inner, outer) => state.trees.isWithin(inner.root, outer.root));
}

/** Its directory was deleted, and a restore has made this one in its place. */
export async function moveTenant(
  { engine, clock }: { readonly engine: Ports<"shards" | "sessions" | "trees">; readonly clock: Clock },
  old: Tenant,
  { root, path }: Pick<Tenant, "root" | "path">,
): Promise<void> {
  const { shards, trees } = engine;
  const { state } = shards.first;
  const other = [...state.trust().tenants.values()].find((one) => one.root === root);
  if (other !== undefined) throw new CfsError("EXISTS", `tenant ${other.name} has the directory now`);
  await makeTree(engine, { ...old, root, path }).catch(async (reason: unknown) => {
    await trees.release(root, "tenant");
    throw reason;
  });
  const change = { kind: "moveTenant", id: old.id, root, path } as const;
  await commitTrust(engine, clock, change, "the tenants were not changed");
  await leaveOldDirectory(engine, old);
}

/** The end of a move. It is still due while the old tree has its use, so that goes last. */
export async function leaveOldDirectory({ trees, sessions }: Ports<"sessions" | "trees">, old: Tenant): Promise<void> {
  // A session keeps the directory with which it began.
  const own = sessions.sessions.filter(({ tenantId }) => tenantId === old.id);
  await Promise.all(
    own.map(({ clientId }) => sessions.evict(clientId, `the directory of tenant ${old.name} was restored; mount it again`)),
  );
  await trees.release(old.root, "tenant");
}

function mustBePossible(parts: TenantCallsParts, name: string): void {
  if (!namePattern.test(name))
    throw new CfsError("INVALID", "the name of a tenant has 1 to 63 letters, digits and ._-, and begins with a letter or a digit");
  if (parts.trust() === null) {
    const next = "make a cluster of it: cfs server init";
    throw new CfsError("NOT_SUPPORTED", "a tenant needs certificates, and this server has none", { details: { next } });
  }
}

/** The checks of a creation that need no walk. */
export async function checkNewTenant(parts: TenantCallsParts, name: string, path: string): Promise<void> {
  mustBePossible(parts, name);
  const tenant = { id: "", name, createdSec: 0, ...noLimits, ...(await parts.engine.snapshots.directoryNow(path)) };
  const book = parts.engine.shards.first.state.trust();
  mustFit(book, tenant);
  mustBeApart(book, tenant, isBelowByPath);
}

export function tenantCalls(parts: TenantCallsParts): Pick<ServingCalls, "tenantCreate" | "tenantSet" | "tenantList" | "tenantRemove"> {
  const { engine, clock, random } = parts;
  const creations = new Serial();
  const book = (): TrustBook => engine.shards.first.state.trust();
  const replyOf = (tenant: Tenant): { tenant: TenantRecord } => ({ tenant: recordsOf(book(), [tenant])[0] as TenantRecord });
  const change = (one: TenantChange): Promise<unknown> => commitTrust(engine, clock, one, "the tenants were not changed");
  return {
    tenantCreate: async ({ name, path, limits: wanted }) => {
      const limits = checkedLimits(wanted ?? noLimits);
      mustBePossible(parts, name);
      const directory = await engine.snapshots.directoryNow(path);
      const id = Buffer.from(random.bytes(new Uint8Array(16))).toString("hex");
      const tenant = { id, name, root: directory.root, path: directory.path, createdSec: clock.wallTime().sec, ...limits };
      await creations.run(async () => {
        mustFit(book(), tenant);
        try {
          await makeTree(engine, tenant);
          await engine.discards.mustBeOverIn(directory);
        } catch (reason) {
          await engine.trees.release(tenant.root, "tenant");
          throw reason;
        }
        await change({ kind: "addTenant", tenant });
      });
      await engine.rates.publish();
      return replyOf(tenant);
    },
    tenantSet: async ({ name, limits }) => {
      await change({ kind: "limitTenant", id: tenantNamed(book(), name).id, limits: checkedLimits(limits ?? noLimits) });
      await engine.rates.publish();
      return replyOf(tenantNamed(book(), name));
    },
    tenantList: async () => ({ tenants: recordsOf(book(), [...book().tenants.values()]) }),
    tenantRemove: async ({ name }) => {
      const tenant = tenantNamed(book(), name);
      const reply = replyOf(tenant);
      await change({ kind: "dropTenant", id: tenant.id });
      const sessions = engine.sessions.sessions.filter(({ tenantId }) => tenantId === tenant.id);
      await Promise.all(sessions.map(({ clientId }) => engine.sessions.evict(clientId, `tenant ${name} was removed`)));
      await creations.run(() => engine.trees.release(tenant.root, "tenant"));
      await engine.rates.publish();
      return reply;
    },
  };
}
