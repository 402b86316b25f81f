import { errnoByCode, rootInode, tenantGrant } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithTenants } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { accessKeysMax } from "./access-key-records.ts";
import { rateEntriesMax } from "./rate-records.ts";
import type { Tenant } from "./tenant-records.ts";
import type { TrustChange } from "./trust-records.ts";

const limits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
const tenant: Tenant = { id: "a".repeat(32), name: "a", root: (2 * rootInode) as InodeNumber, path: "/a", createdSec: 1, ...limits };
const grants = ["root", tenantGrant(tenant.id)];

function cluster(version: number) {
  const state = new KvState(new MemoryKv());
  const run = (command: Command): number => applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
  run({ type: "format", clusterId: "c".repeat(32), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run({ type: "raiseRules", version });
  return { state, change: (change: TrustChange) => run({ type: "changeTrust", nowSec: 5, change }) };
}

function token(digit: string): TrustChange {
  return { kind: "addToken", token: { hash: digit.repeat(64), role: "client", grants, createdSec: 1, untilSec: 99, usedBy: "" } };
}

function enrol(digit: string, wanted: readonly string[]): TrustChange {
  const rest = { name: "web", sinceSec: 1, untilSec: 99, revokedSec: null, keyring: "" };
  return { kind: "enrol", tokenHash: digit.repeat(64), enrolment: { id: digit.repeat(32), role: "client", grants: wanted, ...rest } };
}

test("there is no tenant while a node may be too old for it", () => {
  expect(cluster(rulesWithTenants - 1).change({ kind: "addTenant", tenant })).toBe(errnoByCode.NOT_SUPPORTED);
});

test("a machine cannot leave out the tenant of its token", () => {
  const { change } = cluster(rulesWithTenants);
  expect([change({ kind: "addTenant", tenant }), change(token("1"))]).toEqual([0, 0]);
  expect(change(enrol("1", ["root"]))).toBe(errnoByCode.NOT_PERMITTED);
  expect(change(enrol("1", grants))).toBe(0);
});

test("a tenant takes its tokens and machines with it, and its name brings none back", () => {
  const { state, change } = cluster(rulesWithTenants);
  const successor = { ...tenant, id: "b".repeat(32) };
  expect([{ kind: "addTenant", tenant } as const, token("1"), token("2"), enrol("1", grants)].map(change)).toEqual([0, 0, 0, 0]);
  expect(change({ kind: "addTenant", tenant: successor })).toBe(errnoByCode.EXISTS);
  expect([change({ kind: "dropTenant", id: tenant.id }), change({ kind: "addTenant", tenant: successor })]).toEqual([0, 0]);
  expect(state.trust().enrolments.get("1".repeat(32))?.revokedSec).toBe(5);
  expect([change(enrol("2", grants)), change(token("3"))]).toEqual([errnoByCode.NOT_FOUND, errnoByCode.NOT_FOUND]);
});

test("rates need new nodes, have a limit, and go with their last figure", () => {
  const rate = (key: string, weight: number): TrustChange => ({ kind: "setRate", entry: { key, name: key, ...limits, weight } });
  expect(cluster(rulesWithTenants - 1).change(rate("a", 1))).toBe(errnoByCode.NOT_SUPPORTED);
  const { state, change } = cluster(rulesWithTenants);
  for (let index = 0; index < rateEntriesMax; index++) change(rate(`${index}`, 1));
  expect([rate("a", 1), rate("0", 2), rate("1", 0), rate("a", 3)].map(change)).toEqual([errnoByCode.NO_SPACE, 0, 0, 0]);
  expect(["0", "1", "a"].map((key) => state.trust().rates.get(key)?.weight)).toEqual([2, undefined, 3]);
});

test("access keys need new nodes, have a limit, and end with their tenant", () => {
  const rest = { name: "", uid: 1, gid: 1, groups: [], isReadOnly: false, createdSec: 1, sealed: "" };
  const key = (id: string, tenantId = ""): TrustChange => ({ kind: "addKey", key: { id, tenantId, ...rest } });
  expect(cluster(rulesWithTenants - 1).change(key("A"))).toBe(errnoByCode.NOT_SUPPORTED);
  const { state, change } = cluster(rulesWithTenants);
  expect(change(key("A", tenant.id))).toBe(errnoByCode.NOT_FOUND);
  change({ kind: "addTenant", tenant });
  expect([key("A", tenant.id), key("B"), key("B")].map(change)).toEqual([0, 0, errnoByCode.EXISTS]);
  change({ kind: "dropTenant", id: tenant.id });
  expect([...state.trust().accessKeys.keys()]).toEqual(["B"]);
  for (let index = 1; index < accessKeysMax; index++) state.trust().accessKeys.set(`${index}`, { id: `${index}`, tenantId: "", ...rest });
  expect([key("C"), { kind: "dropKey", id: "B" } as const, key("C")].map(change)).toEqual([errnoByCode.NO_SPACE, 0, 0]);
});
