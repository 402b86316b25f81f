import { CfsError } from "@cfs/core";
import { beforeEach, expect, test } from "vitest";
import { World } from "../testing/world.ts";
import { enrolmentsMax } from "./trust-records.ts";
import type { Enrolment, TokenRecord, TrustChange } from "./trust-records.ts";

const hash = "ab".repeat(32);
const id = (digit: string): string => digit.repeat(32);
const token: TokenRecord = { hash, role: "client", grants: ["root"], createdSec: 100, untilSec: 200, usedBy: "" };
let world: World;

beforeEach(() => {
  world = new World();
});

function change(one: TrustChange, nowSec = 150): string {
  const errno = world.run({ type: "changeTrust", nowSec, change: one });
  return errno === 0 ? "ok" : CfsError.fromErrno(errno, "").code;
}

function enrol(digit: string, changes: Partial<Enrolment> = {}, nowSec = 150): string {
  const enrolment: Enrolment = {
    id: id(digit),
    role: "client",
    grants: [],
    name: "laptop",
    sinceSec: nowSec,
    keyring: "first",
    untilSec: 1_000_000,
    revokedSec: null,
    ...changes,
  };
  return change({ kind: "enrol", tokenHash: hash, enrolment }, nowSec);
}

test("a token lets in one machine, the first one", () => {
  expect(enrol("1")).toBe("NOT_FOUND");
  expect([change({ kind: "addToken", token }), change({ kind: "addToken", token })]).toEqual(["ok", "EXISTS"]);
  expect([enrol("1"), enrol("2")]).toEqual(["ok", "EXISTS"]);
  world.restart();
  const { tokens, enrolments } = world.server.trust();
  expect([...enrolments.keys()]).toEqual([id("1")]);
  expect(tokens.get(hash)?.usedBy).toBe(id("1"));
});

test("a token is good until its end, for its role and its grants", () => {
  change({ kind: "addToken", token });
  expect(enrol("1", {}, 200)).toBe("KEY_EXPIRED");
  expect(enrol("1", { role: "node" })).toBe("NOT_PERMITTED");
  expect(enrol("1", { grants: ["admin"] })).toBe("NOT_PERMITTED");
  expect(enrol("1", { grants: ["root"] })).toBe("ok");
});

test("a revoked token lets nobody in", () => {
  change({ kind: "addToken", token });
  expect([change({ kind: "dropToken", hash }), enrol("1")]).toEqual(["ok", "NOT_FOUND"]);
});

test("who is revoked stays so after any time", () => {
  change({ kind: "addToken", token });
  enrol("1", { untilSec: 300 });
  expect(change({ kind: "renew", keyring: "first", id: id("1"), untilSec: 400 })).toBe("ok");
  expect(change({ kind: "revoke", id: id("1") }, 160)).toBe("ok");
  expect(change({ kind: "renew", keyring: "first", id: id("1"), untilSec: 900 })).toBe("KEY_REVOKED");
  expect(world.server.trust().enrolments.get(id("1"))).toMatchObject({ untilSec: 400, revokedSec: 160 });
  change({ kind: "addToken", token: { ...token, hash: "cd".repeat(32) } }, 401);
  expect(change({ kind: "renew", keyring: "first", id: id("1"), untilSec: 900 }, 4e9)).toBe("KEY_REVOKED");
});

test("only a full book forgets machines: revoked clients first, then those that are away longest", () => {
  change({ kind: "addToken", token });
  enrol("1", { untilSec: 300 });
  const { enrolments } = world.server.trust();
  const away = enrolments.get(id("1")) as Enrolment;
  const admit = (digit: string, changes: Partial<Enrolment> = { untilSec: 5e9 }): string =>
    change({ kind: "enrol", tokenHash: null, enrolment: { ...away, id: id(digit), ...changes } }, 4e9);
  admit("2", { untilSec: 400, revokedSec: 1 });
  admit("3", { untilSec: 200, revokedSec: 1, role: "node" });
  const left = (): string[] => ["1", "2", "3"].filter((digit) => world.server.trust().enrolments.has(id(digit)));
  expect(left()).toEqual(["1", "2", "3"]);
  const book = world.server.trust();
  while (book.enrolments.size < enrolmentsMax - 1) {
    const next = String(book.enrolments.size).padStart(32, "0");
    book.enrolments.set(next, { ...away, id: next, untilSec: 5e9 });
  }
  expect([admit("4"), left(), admit("5"), left()]).toEqual(["ok", ["1", "3"], "ok", ["3"]]);
  expect([admit("6"), admit("7"), left()]).toEqual(["ok", "NO_SPACE", ["3"]]);
});
