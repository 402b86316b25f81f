import { errnoByCode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithLogins } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { endOfLogin, loginsPerPerson } from "./login-records.ts";
import type { Login, LoginStep } from "./login-records.ts";
import type { TrustChange } from "./trust-records.ts";

const login: Login = {
  id: "l",
  subject: "ann",
  name: "",
  mappingId: "first",
  isBrowser: true,
  host: "",
  serial: 0,
  sinceSec: 1,
  untilSec: 100,
  isSignedOut: false,
};

function cluster(version = rulesWithLogins) {
  const state = new KvState(new MemoryKv());
  const run = (command: Command): number => applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
  run({ type: "format", clusterId: "c".repeat(32), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run({ type: "raiseRules", version });
  const change = (what: TrustChange): number => run({ type: "changeTrust", nowSec: 5, change: what });
  const step = (one: LoginStep): number => change({ kind: "login", step: one });
  const settings = { clientId: "cfs", sealedSecret: "", groupsClaim: "groups", scopes: "", ca: "" };
  const map = (id: string, grant = "viewer", issuer = "one"): number =>
    step({ kind: "setProvider", provider: { ...settings, issuer, mappings: [{ id, group: "g", grant }] } });
  const people = () => state.trust().people;
  const rule = (id: string, members: string[], uid = 1): string | undefined => {
    const key = { id, name: "r", uid, gid: 1, groups: [], tenantId: "", isReadOnly: false, createdSec: 1, sealed: "" };
    step({ kind: "setKeyRule", rule: { key, issuer: "", audience: "", members } });
    return people().keyRules.get("r")?.key.id;
  };
  return { change, step, map, rule, people, end: (more: Partial<Login> = {}) => endOfLogin(people(), { ...login, ...more }, 5) };
}

test("there is no provider while a node may be too old for it", () => {
  expect(cluster(rulesWithLogins - 1).map("first")).toBe(errnoByCode.NOT_SUPPORTED);
});

test("a login outlasts a repeated setting, but not its time or its mapping", () => {
  const { map, end } = cluster();
  map("first");
  map("second");
  expect([end(), end({ untilSec: 5 })]).toEqual([null, "expired"]);
  map("third", "admin");
  map("fourth");
  expect(end()).toBe("unmapped");
});

test("another provider inherits neither logins nor key rules", () => {
  const { map, rule, end, people } = cluster();
  map("first");
  rule("A", ["g"]);
  map("second", "viewer", "other");
  expect([end(), people().keyRules.size]).toEqual(["unmapped", 0]);
});

test("a mapping needs its tenant, and goes with it", () => {
  const { change, map, end } = cluster();
  const id = "a".repeat(32);
  expect(map("first", `tenant-admin:${id}`)).toBe(errnoByCode.NOT_FOUND);
  change({
    kind: "addTenant",
    tenant: { id, name: "a", root: 9 as InodeNumber, path: "/a", createdSec: 1, bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 },
  });
  expect(map("first", `tenant-admin:${id}`)).toBe(0);
  change({ kind: "dropTenant", id });
  expect(end()).toBe("unmapped");
});

test("a revocation ends earlier logins for good, and a denial also later ones", () => {
  const { map, step, end } = cluster();
  map("first");
  step({ kind: "denyPerson", subject: "ann" });
  step({ kind: "revokePerson", subject: "ann" });
  expect([end({ serial: 2 }), end({ subject: "bob" })]).toEqual(["revoked", null]);
  step({ kind: "allowPerson", subject: "ann" });
  expect([end(), end({ serial: 2 })]).toEqual(["revoked", null]);
});

test("a late record undoes no sign-out, and a person pushes out only their own logins", () => {
  const { map, step, end, people } = cluster();
  map("first");
  step({ kind: "setLogin", login: { ...login, isSignedOut: true } });
  step({ kind: "setLogin", login });
  for (let index = 0; index < 40; index++) step({ kind: "setLogin", login: { ...login, subject: "bob", id: String(index) } });
  expect([end(), people().logins.size]).toEqual(["signedOut", 1 + loginsPerPerson]);
});

test("a rule keeps its key only while it takes nothing away", () => {
  const { map, rule } = cluster();
  map("first");
  expect([rule("A", ["g"]), rule("B", ["g", "h"]), rule("C", ["h"]), rule("D", ["h"], 2)]).toEqual(["A", "A", "C", "D"]);
});
