import { tenantGrant } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { live, retainUntilName, xattrLocks } from "@cfs/namespace";
import type { ClientCommand } from "@cfs/namespace";
import type { PeerIdentity } from "@cfs/rpc";
import { expect, test } from "vitest";
import { sessionVersion } from "../format/session-format.ts";
import type { Hello, Request } from "../format/session-format.ts";
import { Confinement } from "./confinement.ts";
import { LinkRules } from "./link-rules.ts";
import type { LinkRulesParts } from "./link-rules.ts";

const [own, foreign, granted, missing, movedIn] = [1, 2, 3, 4, 5] as unknown as [
  InodeNumber,
  InodeNumber,
  InodeNumber,
  InodeNumber,
  InodeNumber,
];
const confinement = new Confinement({
  root: own,
  isInTree: (ino, cut) => (ino === granted || ino === missing ? null : ino === own || (ino === movedIn && cut === live)),
  isRelated: () => false,
  isGranted: (ino) => ino === granted,
});
const name = "x" as Name;
const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 0, nsec: 0 } };
const range = { offsetBytes: 0, lengthBytes: 1 };
const copy = { ...change, type: "copyRange", sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: 1 } as const;
const rename = { ...change, type: "rename", name, newName: name, flags: 0, whiteout: 0 } as const;

const commandsWith = (ino: InodeNumber): ClientCommand[] => [
  { ...change, type: "unlink", parent: ino, name, directory: false },
  { ...change, type: "link", ino, parent: own, name },
  { ...change, type: "link", ino: own, parent: ino, name },
  { ...change, type: "setFlags", ino, flags: 0 },
  { ...rename, parent: ino, newParent: own },
  { ...rename, parent: own, newParent: ino },
  { ...copy, source: ino, target: own },
  { ...copy, source: own, target: ino },
  { ...change, ...range, type: "write", ino, source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false },
  { type: "reap", ino },
];
const lock = { kind: "range", type: "write", begin: 0n, end: 1n, owner: "0".repeat(16), pid: 1 } as const;
const requestsWith = (ino: InodeNumber): Request[] => [
  ...(["try", "wait", "test", "delegate"] as const).map((action): Request => ({ kind: "lock", lock: { ...lock, action, ino } })),
  { kind: "xattr", ino, name: "user.x" },
  { kind: "dirent", parent: ino, name, withInline: true, lease: "read" },
  { kind: "firstPages", parents: [own, ino] },
  { kind: "sorted", parent: ino, from: "", limit: 1, xattrName: "user.x" },
  { kind: "read", ino, ...range },
  { kind: "plan", ino, ...range },
  { kind: "range", ino, ...range, number: 1, recordBytes: 0, strideBytes: 0, count: 0 },
  { kind: "collect", ino, ...range },
  { kind: "allot", ino, lengthBytes: 1 },
  { kind: "store", ino, token: "" },
];

test.each([own, granted])("a tenant uses its inodes, and those that it is about to make (%d)", (ino) => {
  for (const command of commandsWith(ino)) expect(() => confinement.mustAllow(command)).not.toThrow();
  for (const request of requestsWith(ino)) expect(confinement.allowed(request).kind).toBe(request.kind);
});

test.each([foreign, missing])("the inode of another tree looks like one that does not exist (%d)", (ino) => {
  for (const command of commandsWith(ino)) expect(() => confinement.mustAllow(command)).toThrow(/STALE_HANDLE/);
  for (const request of requestsWith(ino)) expect(() => confinement.allowed(request)).toThrow(/STALE_HANDLE/);
});

test("a snapshot shows no file that belonged to others at its time", () => {
  expect(() => confinement.allowed({ kind: "view", cut: 7, request: { kind: "read", ino: movedIn, ...range } })).toThrow(/STALE_HANDLE/);
  expect(() => confinement.mustAllow({ ...copy, cut: 7, source: movedIn, target: own })).toThrow(/STALE_HANDLE/);
});

test("no answer brings the bytes of other files along", () => {
  expect(confinement.allowed({ kind: "plan", ino: own, ...range })).toMatchObject({ isRestricted: true });
  expect(confinement.allowed({ kind: "dirent", parent: own, name, withInline: true, lease: "read" })).toMatchObject({ withInline: false });
  expect(confinement.allowed({ kind: "sorted", parent: own, from: "", limit: 1, xattrName: "user.x" })).toHaveProperty("within");
});

test("a tenant locks no file", () => {
  const retain = { ...change, type: "setXattr", ino: own, value: Buffer.from("9"), flags: xattrLocks, killSetGid: false } as const;
  expect(() => confinement.mustAllow({ ...retain, name: retainUntilName })).toThrow(/NOT_PERMITTED/);
});

test("what is not listed is refused", () => {
  expect(() => confinement.mustAllow({ type: "dropSegment" } as unknown as ClientCommand)).toThrow(/NOT_PERMITTED/);
  expect(() => confinement.allowed({ kind: "new" } as unknown as Request)).toThrow(/NOT_PERMITTED/);
});

test("the certificate of a tenant that the cluster does not know gets no session", () => {
  const parts = { tenants: () => new Map(), sharing: { onStandby: new Set() } } as unknown as LinkRulesParts;
  const rules = new LinkRules(parts, { role: "client", grants: ["root", tenantGrant("a".repeat(32))] } as unknown as PeerIdentity);
  expect(() => rules.greet({ version: sessionVersion } as Hello)).toThrow(/KEY_REVOKED/);
});

test("a tenant holds no number that others may get, and gives back what it had of a deleted file", () => {
  expect([own, granted, foreign, missing].map((ino) => confinement.mayHold(ino))).toEqual([true, true, false, false]);
  expect(confinement.allowed({ kind: "lock", lock: { ...lock, action: "giveBack", ino: missing } }).kind).toBe("lock");
});
