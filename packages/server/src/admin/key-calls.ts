/**
 * The admin calls about access keys, on the coordinator. It handles only sealed secrets: the server
 * that was asked seals and opens them (trust/key-secrets.ts).
 */
import { hash } from "node:crypto";
import type { AccessKey, KeyCreateRequest, KeyFetchReply, KeyFetchRequest } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, Serial, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import type { Ports, Replicas } from "@cfs/engine";
import { accessKeysMax, rulesWithNamedKeys } from "@cfs/namespace";
import type { AccessKeyChange, AccessKeyRecord, TrustBook } from "@cfs/namespace";
import { accessKeyPattern, personHash, callingTenant, needsRole } from "@cfs/trust";
import { commitTrust } from "./trust-command.ts";
import { weakestEncryption } from "./encryption-calls.ts";
import type { EncryptionParts } from "./encryption-calls.ts";
import { kmsCalls, namedKeyDigests, sealedNamedKeys } from "./kms-calls.ts";
import type { KmsCalls } from "./kms-calls.ts";
import { tenantNamed } from "./tenant-calls.ts";
import { shareUsedUp, tenantShares } from "../policies/tenant-realm.ts";

export interface KeyCallsParts extends Pick<EncryptionParts, "drives" | "reports"> {
  readonly engine: Ports<"shards">;
  readonly replicas: Pick<Replicas, "driver">;
  readonly clock: Clock;
}

function shownKey({ tenants }: TrustBook, { id, name, uid, gid, groups, tenantId, isReadOnly, createdSec }: AccessKeyRecord): AccessKey {
  return { accessKey: id, name, uid, gid, groups, tenant: tenants.get(tenantId)?.name ?? "", isReadOnly, createdSec };
}

function recordOf(book: TrustBook, request: KeyCreateRequest, createdSec: number): AccessKeyRecord {
  const { accessKey: id, key: sealed, name, uid, gid, groups, tenant, isReadOnly } = request;
  if (!accessKeyPattern.test(id) || sealed === "") throw new CfsError("INVALID", "the server that was asked has made no access key");
  if (book.accessKeys.size >= accessKeysMax)
    throw new CfsError("NO_SPACE", `a cluster has ${accessKeysMax} access keys at most`, { details: { next: "see: cfs admin key list" } });
  return { id, name, uid, gid, groups, tenantId: tenant === "" ? "" : tenantNamed(book, tenant).id, isReadOnly, createdSec, sealed };
}

function mustFitTenant({ tenants, accessKeys }: TrustBook, id: string, { tenant }: KeyCreateRequest): void {
  if (tenants.get(id)?.name !== tenant) throw needsRole("admin", "make a key for another tenant", "tenant-admin");
  const own = [...accessKeys.values()].filter(({ tenantId }) => tenantId === id);
  if (own.length >= tenantShares.keys) throw shareUsedUp(tenant, tenantShares.keys, "access keys");
}

function listFor(book: TrustBook, { version: known, knowsRules }: KeyFetchRequest, hasNamed: boolean): KeyFetchReply {
  const ofRules = knowsRules === true ? [...book.people.keyRules.values()].map(({ key }) => key) : [];
  const tenants = [...book.tenants.values()].map(({ id, root, bytesPerSec, opsPerSec }) => ({ id, root, bytesPerSec, opsPerSec }));
  const named = hasNamed ? [namedKeyDigests(book)] : [];
  // An access key never changes, so its id stands for it.
  const version = hash(
    "sha256",
    JSON.stringify([[...book.accessKeys.keys()], tenants, ofRules.map(({ id }) => id), book.people.serial, ...named]),
  );
  if (version === known) return { version, keys: [], tenants: [] };
  const keys = [...book.accessKeys.values(), ...ofRules].map((one) => {
    return {
      key: shownKey(book, one),
      tenantId: one.tenantId,
      secretKey: "",
      sealed: one.sealed,
      ...(ofRules.includes(one) && { isOfRule: true }),
    };
  });
  const people = [...book.people.revocations.values()].map(({ subject, serial }) => ({ person: personHash(subject), serial }));
  return { version, keys, tenants, revoked: { people }, ...(hasNamed && { named: { keys: sealedNamedKeys(book) } }) };
}

export function keyCalls({
  engine,
  replicas: { driver },
  clock,
  drives,
  reports,
}: KeyCallsParts): Pick<ServingCalls, "keyCreate" | "keyList" | "keyRevoke" | "keyFetch"> & KmsCalls {
  const { shards } = engine;
  const creations = new Serial();
  const book = (): TrustBook => shards.first.state.trust();
  const change = (one: AccessKeyChange): Promise<unknown> => commitTrust({ shards }, clock, one, "the access keys were not changed");
  const isUpgraded = (): boolean => (shards.first.state.superblock()?.rulesVersion ?? 1) >= rulesWithNamedKeys;
  return {
    ...kmsCalls({
      book,
      isUpgraded,
      nowSec: () => clock.wallTime().sec,
      store: (key) => commitTrust({ shards }, clock, { kind: "setNamedKey", key }, "the named key was not changed"),
    }),
    keyCreate: async (request, context) => {
      return creations.run(async () => {
        const own = callingTenant(context);
        if (own !== null) mustFitTenant(book(), own, request);
        const key = recordOf(book(), request, clock.wallTime().sec);
        await change({ kind: "addKey", key });
        return { key: shownKey(book(), key), secretKey: "" };
      });
    },
    keyList: async () => ({ keys: [...book().accessKeys.values()].map((key) => shownKey(book(), key)) }),
    keyRevoke: async ({ accessKey }, context) => {
      const key = book().accessKeys.get(accessKey);
      const own = callingTenant(context);
      if (key === undefined || (own !== null && key.tenantId !== own))
        throw new CfsError("NOT_FOUND", `there is no access key ${shownText(accessKey)}`, { details: { next: "see: cfs admin key list" } });
      await change({ kind: "dropKey", id: key.id });
      return { key: shownKey(book(), key) };
    },
    keyFetch: async (request) => {
      // A coordinator that is cut off must not confirm a key that its successor has revoked.
      if (!driver.holdsLease(firstGroup)) await driver.readIndex(firstGroup);
      return {
        ...listFor(book(), request, request.knowsNamedKeys === true && isUpgraded()),
        encryption: weakestEncryption({ drives, reports }),
      };
    },
  };
}
