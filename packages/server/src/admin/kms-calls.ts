/**
 * The admin calls about the named keys of S3 objects, on the coordinator. It handles only sealed
 * secrets: the server that was asked seals and opens them (trust/kms-secrets.ts).
 */
import { hash } from "node:crypto";
import type { KmsCheckRequest, KmsRemoveRequest, NamedKey } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, Serial, shownText } from "@cfs/core";
import { keyVersionsMax, namedKeyPlace } from "@cfs/namespace";
import type { NamedKeyRecord, TrustBook } from "@cfs/namespace";
import type { CallContext } from "@cfs/rpc";
import { callingTenant, needsRole } from "@cfs/trust";
import { shareUsedUp } from "../policies/tenant-realm.ts";
import { tenantNamed } from "./tenant-calls.ts";

export interface KmsCallsParts {
  readonly book: () => TrustBook;
  readonly isUpgraded: () => boolean;
  readonly nowSec: () => number;
  readonly store: (key: NamedKeyRecord) => Promise<unknown>;
}

export type KmsCalls = Pick<ServingCalls, "kmsAdd" | "kmsCheck" | "kmsList" | "kmsSet" | "kmsRemove">;
type Versions = NamedKeyRecord["versions"];

/** An ARN or an alias of AWS fits, because some tools accept nothing else. */
const namePattern = /^[A-Za-z0-9][\w:/.-]{0,127}$/;
const removedPrefix = "removed:";
/** Of one key, so that one import brings it back; and of all keys that a tenant makes itself. */
const ownVersionsMax = 200;
const seeList = { details: { next: "see: cfs admin kms list" } };
/** Each gateway asks every second, and a change replaces the record. */
const digests = new WeakMap<NamedKeyRecord, string>();

export function namedKeyDigests({ namedKeys }: TrustBook): string[] {
  return Array.from(namedKeys.values(), (key) => {
    if (!digests.has(key)) digests.set(key, hash("sha256", JSON.stringify(key), "base64"));
    return digests.get(key) as string;
  });
}

export function sealedNamedKeys({ namedKeys, tenants }: TrustBook): NamedKey[] {
  return Array.from(namedKeys.values(), (key) => ({
    ...key,
    tenant: key.tenantId && (tenants.get(key.tenantId)?.name ?? removedPrefix + key.tenantId),
    versions: key.versions.map((version) => ({ ...version, isLocked: false, secret: "" })),
  }));
}

/** Empty if the text is no sealed key. */
function idOfSealed(sealed: string): string {
  return /^([0-9a-f]{16}):/.exec(sealed)?.[1] ?? "";
}

function tenantIdOf(book: TrustBook, tenant: string, context: CallContext): string {
  const own = callingTenant(context);
  if (own !== null && book.tenants.get(own)?.name !== tenant) throw needsRole("admin", "manage the keys of another tenant", "tenant-admin");
  if (tenant === "") return "";
  return sealedNamedKeys(book).find((key) => key.tenant === tenant)?.tenantId ?? tenantNamed(book, tenant).id;
}

function existing(book: TrustBook, { name, tenant }: KmsRemoveRequest, context: CallContext): NamedKeyRecord {
  const key = book.namedKeys.get(namedKeyPlace({ name, tenantId: tenantIdOf(book, tenant, context) }));
  if (key === undefined) throw new CfsError("NOT_FOUND", `there is no key called ${shownText(name)}`, seeList);
  return key;
}

/**
 * Known versions get their new seal. An old key file must not bring a retired one back into use.
 */
function merged(old: Versions, sent: Versions, isRotation: boolean): Versions {
  const byId = new Map([...old, ...sent].map((version) => [version.id, version]));
  const [current, last] = [old.at(-1)?.id, sent.at(-1)?.id];
  const isNewer = old.every(({ id }) => id !== last) && (isRotation || current === undefined || sent.some(({ id }) => id === current));
  const newest = isNewer ? last : current;
  return [...byId.values()].sort((a, b) => Number(a.id === newest) - Number(b.id === newest));
}

function mustFit(book: TrustBook, key: NamedKeyRecord, ownTenant: string | null): void {
  const others = [...book.namedKeys.values()].filter((one) => namedKeyPlace(one) !== namedKeyPlace(key));
  const siblings = others.filter(({ tenantId }) => tenantId === key.tenantId);
  const ids = new Set(key.versions.map(({ id }) => id));
  // Objects find their version by its id, so a second name would get around `disable`.
  const twin = siblings.find(({ versions }) => versions.some(({ id }) => ids.has(id)));
  if (twin !== undefined) throw new CfsError("EXISTS", `the cluster has this key already, as ${twin.name}`, seeList);
  if (ids.size === book.namedKeys.get(namedKeyPlace(key))?.versions.length) return;
  const countWith = (keys: readonly NamedKeyRecord[]): number => keys.reduce((sum, { versions }) => sum + versions.length, ids.size);
  if (ownTenant !== null && countWith(siblings) > ownVersionsMax) throw shareUsedUp(ownTenant, ownVersionsMax, "versions of keys");
  if (ids.size <= ownVersionsMax && countWith(others) <= keyVersionsMax) return;
  throw new CfsError("NO_SPACE", `a key has ${ownVersionsMax} versions at most, and all keys together ${keyVersionsMax}`, seeList);
}

function added(parts: KmsCallsParts, request: KmsCheckRequest, sent: Versions, context: CallContext): NamedKeyRecord {
  if (!parts.isUpgraded())
    throw new CfsError("NOT_SUPPORTED", "named keys need this release on all servers", { details: { next: "upgrade all servers" } });
  const [book, createdSec] = [parts.book(), parts.nowSec()];
  const { name, tenant, mode } = request;
  if (!namePattern.test(name))
    throw new CfsError("INVALID", "the name of a key has up to 128 letters, digits and . _ - : /, and begins with a letter or digit");
  if (!["create", "rotate", "import"].includes(mode) || sent.length === 0 || sent.some(({ id }) => id === ""))
    throw new CfsError("INVALID", "the request has no sealed key, or an unknown mode");
  const place = { name, tenantId: tenantIdOf(book, tenant, context) };
  const old = mode === "rotate" ? existing(book, request, context) : book.namedKeys.get(namedKeyPlace(place));
  // A request that is repeated finds its own key.
  if (mode === "create" && old !== undefined && old.versions[0]?.id !== sent[0]?.id)
    throw new CfsError("EXISTS", `there is a key called ${name} already`, { details: { next: "for a new version: cfs admin kms rotate" } });
  const key = { ...place, isDisabled: false, createdSec, ...old, versions: merged(old?.versions ?? [], sent, mode === "rotate") };
  mustFit(book, key, callingTenant(context) === null ? null : tenant);
  return key;
}

export function kmsCalls(parts: KmsCallsParts): KmsCalls {
  const { book, store } = parts;
  const changes = new Serial();
  return {
    kmsAdd: (request, context) =>
      changes.run(async () => {
        const sent = request.key.map((sealed) => ({ id: idOfSealed(sealed), sealed }));
        const key = added(parts, request, sent, context);
        await store(key);
        return { versionId: key.versions.at(-1)?.id ?? "", versionCount: key.versions.length };
      }),
    kmsCheck: async (request, context) => {
      added(parts, request, [{ id: "new", sealed: "" }], context);
      return {};
    },
    kmsList: async () => ({ keys: sealedNamedKeys(book()) }),
    kmsSet: (request, context) =>
      changes.run(async () => {
        await store({ ...existing(book(), request, context), isDisabled: request.isDisabled });
        return {};
      }),
    kmsRemove: (request, context) =>
      changes.run(async () => {
        const key = existing(book(), request, context);
        const next = "first see that nobody misses it: cfs admin kms disable";
        if (!key.isDisabled) throw new CfsError("BUSY", `the key ${key.name} is enabled, and objects may need it`, { details: { next } });
        await store({ ...key, versions: [] });
        return {};
      }),
  };
}
