/**
 * Confines the calls of a tenant's administrator on the coordinator, as their definitions say.
 *
 * Texts decide here, because the server follows no symbolic link. A rename can come between this
 * check and the handler. So a handler checks the inode that it changes with `TenantRealm`, and no
 * reply or error leaves if the tenant's directory has moved meanwhile.
 */
import type { Managed, Scope } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { assert, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { callingTenant, needsRole, shownClaim } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { pathOfSpelling, spelledPath } from "../policies/policy-paths.ts";
import { confined, gatedCalls } from "./managed-calls.ts";
import type { Passage } from "./managed-calls.ts";
import { TenantRealm } from "../policies/tenant-realm.ts";
import type { RealmPorts } from "../policies/tenant-realm.ts";

/** It reads the text as the handler does: a name can look like the escape of another one. */
function isInside(text: string, { path }: TenantRealm, hasEscapes: boolean): boolean {
  const bytes = hasEscapes ? pathOfSpelling(text) : Buffer.from(text).toString("latin1");
  if (path === null || !`${bytes}/`.startsWith(`${path}/`)) return false;
  // Dots count in both readings, in case a definition lacks `hasEscapes`.
  const names = pathOfSpelling(bytes.slice(path.length)).split("/");
  return !names.includes("..") && !names.includes(".snapshots");
}

function scopeOf({ snapshots }: Ports<"snapshots">, realm: TenantRealm, hasEscapes: boolean): Scope {
  let listing: ReturnType<typeof snapshots.list> | undefined;
  const bytesOf: Scope["find"] = async ({ inode, consistencyPoint }) => {
    if (consistencyPoint === undefined) return inode === undefined ? null : realm.pathOf(inode as InodeNumber);
    listing ??= snapshots.list();
    const snapshot = (await listing).find(({ cut }) => cut === consistencyPoint);
    return snapshot === undefined ? null : realm.pathOfSnapshot(snapshot);
  };
  return {
    path: spelledPath(realm.path ?? realm.tenant.path),
    tenant: realm.tenant,
    has: (text) => isInside(text, realm, hasEscapes),
    find: (record) => bytesOf(record).then((path) => (path === null ? null : shownName(path))),
  };
}

/** An error can name what is in the way, such as the directory to which a setting has moved. */
function withoutForeignPaths(reason: unknown, own: string): unknown {
  if (!(reason instanceof CfsError)) return reason;
  const rests = [...reason.text.matchAll(/(?<=^|[\s"(])\/\S/g)].map(({ index }) => reason.text.slice(index));
  if (rests.every((rest) => rest.startsWith(own) && /^(?:$|[\s/:;,")])/.test(rest.slice(own.length)))) return reason;
  return new CfsError(reason.code, "something outside of your tenant prevents this", { details: { next: "ask an operator" } });
}

async function passage(
  engine: RealmPorts,
  managed: Managed<object, unknown> | undefined,
  request: object,
  caller: Caller,
): Promise<Passage> {
  // The node that was asked can have a later release, which allows more.
  if (!managed?.by.includes("tenant-admin")) throw needsRole("admin", "make this call", "tenant-admin");
  const realmNow = async (): Promise<TenantRealm> => {
    const found = await TenantRealm.of(engine, caller);
    assert(found !== null, "the caller manages a tenant");
    return found;
  };
  const { hasEscapes = false } = managed;
  const first = await realmNow();
  const isMet = [managed.pathOf(request) ?? []].flat().every((path) => isInside(path, first, hasEscapes));
  // A mount may still hold a rename of the tenant's directory.
  const realm = isMet ? first : await engine.snapshots.flushMounts().then(realmNow);
  const scope = scopeOf(engine, realm, hasEscapes);
  const { shown } = confined(managed, request, scope, (path) => realm.refusal(path));
  for (const name of managed.snapshotsOf?.(request).filter((one) => one !== "") ?? []) {
    const snapshot = (await engine.snapshots.list()).find((one) => one.name === name);
    if (snapshot !== undefined && (await realm.pathOfSnapshot(snapshot)) === null) throw realm.refusal(`the snapshot ${shownClaim(name)}`);
  }
  const mustNotHaveMoved = async (): Promise<void> => {
    if ((await realmNow()).path !== realm.path) throw new CfsError("AGAIN", "the directory of your tenant has just moved; try again");
  };
  return {
    request,
    shown: (reply) => mustNotHaveMoved().then(() => (shown === undefined ? reply : shown(reply))),
    shownError: (reason) => mustNotHaveMoved().then(() => withoutForeignPaths(reason, scope.path)),
  };
}

export function confinedToTenants(engine: RealmPorts, calls: ServingCalls): ServingCalls {
  return gatedCalls(calls, ({ managed }, request, context) =>
    callingTenant(context) === null ? null : passage(engine, managed, request, context),
  );
}
