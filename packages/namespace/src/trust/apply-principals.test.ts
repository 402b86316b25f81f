import { errnoByCode, rootInode, tenantGrant } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import type { Command } from "../commands.ts";
import { MemoryKv } from "../kv/memory-kv.ts";
import { rulesWithKerberos } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { ruleFor, ticketsPerPrincipal } from "./principal-records.ts";
import type { TrustChange } from "./trust-records.ts";

const idOf = (number: number): string => String(number).padStart(32, "0");

function cluster(version = rulesWithKerberos) {
  const state = new KvState(new MemoryKv());
  const run = (command: Command): number => applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
  run({ type: "format", clusterId: "c".repeat(32), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run({ type: "raiseRules", version });
  const change = (what: TrustChange, nowSec = 5): number => run({ type: "changeTrust", nowSec, change: what });
  const allow = (pattern: string, ...grants: string[]): number =>
    change({ kind: "setPrincipal", rule: { pattern, grants, isDenied: false } });
  const enrol = (number: number, principal: string, grants: string[] = [], nowSec = 5): number => {
    const enrolment = {
      id: idOf(number),
      role: "client" as const,
      grants,
      name: "",
      sinceSec: 1,
      untilSec: 99,
      revokedSec: null,
      keyring: "",
    };
    return change({ kind: "enrolByTicket", enrolment, ticket: { principal, untilSec: nowSec + 10 } }, nowSec);
  };
  return { state, change, allow, enrol };
}

test.for([
  ["ada@A", "ada@A"],
  ["adam@A", "ada*@A"],
  ["bob@A", "*@A"],
  ["host/n1.lab@A", "host/*.lab@A"],
  ["host/n1.lab.other@A", undefined],
  ["bob/admin@A", undefined],
  ["bob@B", undefined],
  ["bob@a", undefined],
  [String.raw`host/x\@y.lab@A`, undefined],
])("%s has the rule %s", ([principal = "", expected]) => {
  const rules = ["*@A", "ada*@A", "ada@A", "host/*.lab@A"].map((pattern) => [pattern, { pattern, grants: [], isDenied: false }] as const);
  expect(ruleFor(new Map(rules), principal)?.pattern).toBe(expected);
});

test("there is no rule while a node may be too old for it", () => {
  expect(cluster(rulesWithKerberos - 1).allow("*@A")).toBe(errnoByCode.NOT_SUPPORTED);
});

test("a ticket gets only the grants of its rule, and only its own enrolment", () => {
  const { allow, enrol, change } = cluster();
  const ids = ["ids:5-5"];
  expect([allow("*@A", ...ids), enrol(1, "ada@A", ids), enrol(1, "ada@A", ids)]).toEqual([0, 0, 0]);
  const renewal = change({ kind: "renew", id: idOf(1), untilSec: 999, keyring: "" });
  const refused = [enrol(2, "ada@B", ids), enrol(2, "ada@A"), enrol(2, "ada@A", [...ids, "root"]), enrol(1, "bob@A", ids), renewal];
  expect(new Set(refused)).toEqual(new Set([errnoByCode.NOT_PERMITTED]));
});

test("a rule revokes the machines from which it takes a right, and no others", () => {
  const { state, allow, enrol, change } = cluster();
  const active = (): boolean[] => [...state.trust().enrolments.values()].map(({ revokedSec }) => revokedSec === null);
  allow("*@A", "root");
  ["ada@A", "bob@A", "eve@A"].forEach((principal, index) => enrol(index, principal, ["root"]));
  allow("ada@A", "admin", "root");
  allow("bob@A");
  expect([active(), enrol(1, "bob@A")]).toEqual([[true, false, true], errnoByCode.KEY_REVOKED]);
  change({ kind: "dropPrincipal", pattern: "*@A" });
  expect(active()).toEqual([true, false, false]);
});

test("the principal of a removed tenant does not fall to a wider rule", () => {
  const { allow, enrol, change } = cluster();
  const tenant = {
    id: idOf(7),
    name: "a",
    root: rootInode,
    path: "/a",
    createdSec: 1,
    bytesPerSec: 0,
    opsPerSec: 0,
    weight: 0,
    latencyMs: 0,
  };
  expect([change({ kind: "addTenant", tenant }), allow("*@A"), allow("ada@A", tenantGrant(tenant.id))]).toEqual([0, 0, 0]);
  change({ kind: "dropTenant", id: tenant.id });
  expect(enrol(1, "ada@A")).toBe(errnoByCode.NOT_PERMITTED);
});

test("one principal cannot fill the book, and ended machines make room", () => {
  const { state, allow, enrol } = cluster();
  allow("*@A");
  for (let number = 0; number < ticketsPerPrincipal; number++) enrol(number, "ada@A");
  expect([enrol(5000, "ada@A"), enrol(5001, "bob@A"), enrol(5000, "ada@A", [], 20)]).toEqual([errnoByCode.NO_SPACE, 0, 0]);
  expect(state.trust().enrolments.size).toBe(ticketsPerPrincipal + 1);
});
