import type { InodeNumber, Name } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import type { Inode } from "@cfs/namespace";
import { decodeDirectoryReply, decodeXattrReply, encodeDirectoryReply, encodeXattrReply } from "./reply-format.ts";
import { decodeServerMessage, encodeServerMessage } from "./server-format.ts";
import type { ServerMessage } from "./server-format.ts";
import { decodeClientMessage, encodeClientMessage } from "./session-format.ts";
import type { ClientMessage, Request } from "./session-format.ts";
import { decodeRangeAnswer } from "./range-format.ts";
import { decodeSnapshotsReply, encodeSnapshotsReply } from "./view-format.ts";

const ino = fc.integer({ min: 65_536, max: Number.MAX_SAFE_INTEGER }) as unknown as fc.Arbitrary<InodeNumber>;
const count = fc.integer({ min: 0, max: Number.MAX_SAFE_INTEGER });
const name = fc.string({
  unit: fc.integer({ min: 1, max: 255 }).map((code) => String.fromCharCode(code)),
  minLength: 1,
  maxLength: 255,
}) as unknown as fc.Arbitrary<Name>;
const lease = fc.record({
  key: fc.oneof(fc.nat(65_535), fc.maxSafeNat()),
  mode: fc.constantFrom("none" as const, "read" as const, "write" as const),
  number: count,
});
const lock = fc
  .record({
    action: fc.constantFrom("test" as const, "try" as const, "wait" as const, "unlock" as const, "delegate" as const, "giveBack" as const),
    kind: fc.constantFrom("range" as const, "whole" as const),
    ino,
    type: fc.constantFrom("read" as const, "write" as const),
    begin: fc.bigInt(0n, 2n ** 64n - 1n),
    end: fc.bigInt(0n, 2n ** 64n - 1n),
    owner: fc.constant("0123456789abcdef"),
    pid: count,
  })
  .map((drawn) => ({ ...drawn, end: drawn.begin > drawn.end ? drawn.begin : drawn.end }));
const cut = fc.integer({ min: 1, max: 2 ** 32 - 1 });
const ranged = { ino, offsetBytes: fc.nat(), lengthBytes: fc.integer({ min: 1 }) };
const liveRequest: fc.Arbitrary<Request> = fc.oneof(
  fc.record({ kind: fc.constant("lease" as const), leases: fc.array(lease) }),
  ino.map((key) => ({ kind: "lease", leases: [{ key, mode: "shared", number: 0, mayShare: true }] }) as const),
  fc
    .record({ parent: ino, name })
    .map((place) => ({ kind: "dirent", ...place, withInline: true, lease: "writeAhead", mayShare: true, isWriter: true }) as const),
  ino.map((parent) => ({ kind: "directory", parent, cookie: 0, limit: 1, withInline: false, lease: "ifFree", withPlans: true }) as const),
  fc.record({ kind: fc.constant("lock" as const), lock }),
  fc.record({
    kind: fc.constant("blockNames" as const),
    files: fc.array(fc.record({ cut: fc.nat(), ino, firstBlock: fc.nat(), count: fc.integer({ min: 1, max: 64 }) }), { maxLength: 8 }),
  }),
  fc.record({ kind: fc.constant("firstPages" as const), parents: fc.array(ino) }),
  fc.record({
    kind: fc.constant("sorted" as const),
    parent: ino,
    from: fc.stringMatching(/^[a-z/\xff]*$/),
    limit: fc.integer({ min: 1, max: 1024 }),
    xattrName: fc.string(),
  }),
  fc.record({
    kind: fc.constant("inode" as const),
    ino,
    withInline: fc.boolean(),
    lease: fc.constantFrom("held" as const, "read" as const, "write" as const),
  }),
  fc.record({
    kind: fc.constant("dirent" as const),
    parent: ino,
    name,
    withInline: fc.boolean(),
    lease: fc.constantFrom("held" as const, "read" as const, "write" as const),
  }),
  fc.record({
    kind: fc.constant("directory" as const),
    parent: ino,
    cookie: count,
    limit: fc.integer({ min: 1, max: 4096 }),
    withInline: fc.boolean(),
    lease: fc.constantFrom("held" as const, "read" as const),
  }),
  fc.record({ kind: fc.constant("xattr" as const), ino, name: fc.string() }),
  fc.record({ kind: fc.constant("names" as const), parent: ino, since: fc.record({ watch: count, position: count }) }),
  fc.record({ kind: fc.constant("read" as const), ino, offsetBytes: count, lengthBytes: count }),
  fc.record({ kind: fc.constant("seek" as const), ino, offsetBytes: count, whence: fc.integer({ min: 0, max: 255 }) }),
  fc.record({ kind: fc.constant("range" as const), ...ranged, number: count, recordBytes: count, strideBytes: count, count }),
  fc.record({ kind: fc.constant("plan" as const), ...ranged, lengthBytes: fc.nat(9), stride: fc.constant({ strideBytes: 9, count: 64 }) }),
  fc.record({ kind: fc.constant("collect" as const), ...ranged }),
  fc.record({ kind: fc.constant("releaseRange" as const), ino, number: count, writeCount: count }),
  fc.record({ kind: fc.constant("promised" as const), ino, offsetBytes: count, lengthBytes: count }),
  fc.record({ kind: fc.constantFrom("path" as const, "snapshots" as const), ino }),
  fc.record({ kind: fc.constant("space" as const), needBytes: fc.maxSafeNat() }),
  fc.record({ kind: fc.constant("statistics" as const) }),
  fc.record({ kind: fc.constant("grant" as const), shard: count }),
);
const request: fc.Arbitrary<Request> = fc.oneof(liveRequest, fc.record({ kind: fc.constant("view" as const), cut, request: liveRequest }));
const clientMessage: fc.Arbitrary<ClientMessage> = fc.oneof(
  fc.record({
    type: fc.constant("hello" as const),
    version: fc.integer({ min: 0, max: 65_535 }),
    clientId: fc.constant("0123456789abcdef0123456789abcdef" as never),
    durableSeq: count,
    isReturning: fc.boolean(),
    host: fc.string(),
    mountpoint: fc.string(),
    isAlone: fc.boolean(),
    epoch: fc.maxSafeNat(),
  }),
  fc.record(
    {
      type: fc.constant("claim" as const),
      leases: fc.array(lease),
      openFiles: fc.array(ino),
      locks: fc.array(lock),
      isResuming: fc.constant(true as const),
      hasLate: fc.constant(true as const),
    },
    { requiredKeys: ["type", "leases", "openFiles", "locks"] },
  ),
  fc.record({ type: fc.constantFrom("resume" as const, "redone" as const, "standBy" as const, "stuck" as const) }),
  fc.record({ type: fc.constant("conflict" as const), path: fc.string(), result: fc.string() }),
  fc.record({ type: fc.constant("release" as const), lease, openFiles: fc.array(ino) }),
  fc.record({
    type: fc.constant("release" as const),
    lease,
    openFiles: fc.array(ino),
    details: fc.record({ isAhead: fc.boolean(), kept: fc.array(lease), along: fc.array(lease) }, { requiredKeys: ["isAhead", "kept"] }),
  }),
  fc.record({ type: fc.constant("keep" as const), leases: fc.array(lease) }),
  fc.record({ type: fc.constant("closed" as const), ino }),
  fc.record({ type: fc.constantFrom("cancel" as const, "flushed" as const), id: count }),
  fc.record({ type: fc.constant("writer" as const), id: count, sinceMs: fc.option(fc.nat()) }),
  fc.record({ type: fc.constant("ping" as const), sentMs: count }),
  fc.record({ type: fc.constant("request" as const), id: count, request }),
  fc.record({ type: fc.constant("goodbye" as const) }),
  fc.record({ type: fc.constant("settled" as const) }),
);
const errno = fc.integer({ min: 0, max: 65_535 });
const lockedFile = fc.record({ kind: fc.constantFrom("range" as const, "whole" as const), ino });
const serverMessage: fc.Arbitrary<ServerMessage> = fc.oneof(
  fc.record({
    type: fc.constant("welcome" as const),
    version: errno,
    clusterId: fc.constant("ab"),
    seq: count,
    availableBytes: count,
    placement: fc.record({ shardCount: fc.integer({ min: 1, max: 4096 }), isScattered: fc.boolean() }),
    map: fc.record({ epoch: fc.maxSafeNat(), others: fc.constant(["a:1", "b:2"]), servers: fc.array(fc.nat(2)) }),
    isSuspended: fc.boolean(),
    applied: fc.array(fc.record({ shard: count, seq: count })),
  }),
  fc.record({ type: fc.constant("progress" as const), durableSeq: count, availableBytes: count }),
  fc.record({ type: fc.constant("rejected" as const), seq: count, errno, ino: count, message: fc.string() }),
  fc.record({ type: fc.constant("reply" as const), id: count, errno, leases: fc.array(lease), body: fc.uint8Array() }),
  fc.record({ type: fc.constant("recall" as const), lease }),
  fc.record({
    type: fc.constant("leased" as const),
    leases: fc.array(lease),
    lostLocks: fc.oneof(fc.constant("all" as const), fc.array(lockedFile)),
  }),
  fc.record({ type: fc.constant("recall" as const), lease: lease.map((one) => ({ ...one, kind: "split" as const })) }),
  fc.record({ type: fc.constant("resumed" as const) }),
  fc.record({ type: fc.constant("pong" as const), sentMs: count }),
  fc.record({ type: fc.constantFrom("leaving" as const, "goOn" as const) }),
  fc.record({ type: fc.constant("flush" as const), id: count, holds: fc.boolean() }),
  fc.record({
    type: fc.constant("recallDelegation" as const),
    file: lockedFile,
  }),
  fc.record({ type: fc.constant("servers" as const), serving: fc.string(), all: fc.array(fc.string()) }),
);

test("messages of the client come back as they were", () => {
  fc.assert(
    fc.property(clientMessage, (message) => {
      expect(decodeClientMessage(encodeClientMessage(message))).toEqual(message);
    }),
  );
});

test("messages of the server come back as they were", () => {
  fc.assert(
    fc.property(serverMessage, (message) => {
      const decoded = decodeServerMessage(encodeServerMessage(message));
      if (decoded.type === "reply") expect({ ...decoded, body: Uint8Array.from(decoded.body) }).toEqual(message);
      else expect(decoded).toEqual(message);
    }),
  );
});

test("random bytes are refused with CORRUPT and nothing else", () => {
  const refuse = (decode: () => unknown): void => {
    try {
      decode();
    } catch (reason) {
      expect(reason).toMatchObject({ name: "CfsError" });
    }
  };
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      refuse(() => decodeClientMessage(bytes));
      refuse(() => decodeServerMessage(bytes));
      refuse(() => decodeDirectoryReply(bytes));
      refuse(() => decodeSnapshotsReply(bytes));
      refuse(() => decodeRangeAnswer(bytes));
    }),
    { numRuns: 5000 },
  );
  const damaged = (whole: Uint8Array, at: number, byte: number): Uint8Array => Uint8Array.from(whole).with(at % whole.length, byte);
  fc.assert(
    fc.property(request, serverMessage, fc.nat(), fc.nat(255), (one, message, at, byte) => {
      refuse(() => decodeClientMessage(damaged(encodeClientMessage({ type: "request", id: 1, request: one }), at, byte)));
      refuse(() => decodeServerMessage(damaged(encodeServerMessage(message), at, byte)));
    }),
    { numRuns: 1000 },
  );
});

test("a view has the number of a cut, and no other view inside", () => {
  const view = (number: number, inner: Request): Request => ({ kind: "view", cut: number, request: inner });
  const plain = { kind: "statistics" } as const;
  for (const wrong of [view(0, plain), view(2 ** 32, plain), view(1, view(1, plain))])
    expect(() => decodeClientMessage(encodeClientMessage({ type: "request", id: 1, request: wrong }))).toThrow("CORRUPT");
});

test("a list of snapshots comes back as it was, and not in part", () => {
  fc.assert(
    fc.property(fc.array(fc.record({ name, cut, timeMs: count, ino }), { maxLength: 4 }), fc.nat(), (snapshots, draw) => {
      const body = encodeSnapshotsReply(snapshots);
      expect(decodeSnapshotsReply(body)).toEqual(snapshots);
      expect(() => decodeSnapshotsReply(body.subarray(0, draw % body.length))).toThrow("CORRUPT");
    }),
  );
});

test("a directory page keeps its entries, with and without inline data", () => {
  const inode: Inode = {
    ino: 131_072 as InodeNumber,
    generation: 1,
    kind: "file",
    mode: 0o644,
    flags: 0,
    uid: 1,
    gid: 2,
    nlink: 1,
    rdev: 0,
    sizeBytes: 3,
    allocatedBytes: 3,
    isAllocatedStale: false,
    atimeSec: 1,
    atimeNsec: 2,
    mtimeSec: -3,
    mtimeNsec: 4,
    ctimeSec: 5,
    ctimeNsec: 6,
    birthSec: 7,
    birthNsec: 8,
    parent: 0,
    entryCount: 0,
    target: null,
    inlineBytes: 3,
    inline: Uint8Array.of(1, 2, 3),
    hasExtents: false,
    xattrNames: ["user.a"],
  };
  const entry = { dirent: { name: "\xff\x01a" as Name, cookie: 77, ino: inode.ino, kind: "file" as const }, inode };
  const [full] = decodeDirectoryReply(encodeDirectoryReply([entry], true, true)).entries;
  expect(full?.dirent).toEqual(entry.dirent);
  expect(Uint8Array.from(full?.inode?.inline ?? [])).toEqual(inode.inline);
  const [bare] = decodeDirectoryReply(encodeDirectoryReply([entry], false, false)).entries;
  expect(bare?.inode).toEqual({ ...inode, inline: null });

  const xattrNames = Array.from({ length: 256 }, (_, at) => `user.${100 + at}`.padEnd(255, "\xff"));
  const large = { dirent: { ...entry.dirent, name: "n".repeat(255) as Name }, inode: { ...inode, xattrNames } };
  const entries = Array.from({ length: 1_024 }, () => large);
  const body = encodeDirectoryReply(entries, true, false);
  expect(body.length).toBeLessThan(1_000 << 10);
  expect(decodeDirectoryReply(body).entries.length).toBe(1_024);
});

test("an absent attribute is told from an empty one", () => {
  expect(decodeXattrReply(encodeXattrReply(null))).toBeNull();
  expect(decodeXattrReply(encodeXattrReply(new Uint8Array(0)))?.length).toBe(0);
});

test("a store comes back with its writes, and damage never gives writes that wait for themselves", () => {
  const flags = { setTimes: true, killSetId: false, spill: false, caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  fc.assert(
    fc.property(ino, fc.nat(100), fc.nat(30), fc.nat(255), (file, afterSeq, at, byte) => {
      const command = { type: "write", ino: file, offsetBytes: 0, lengthBytes: 9, source: { kind: "payload" }, ...flags } as const;
      const joined = { afterSeq, members: [1, 3].map((step) => ({ seq: afterSeq + step, command })) };
      const message = { type: "request", id: 1, request: { kind: "store", ino: file, token: "a", joined } } as const;
      const bytes = encodeClientMessage(message);
      expect(decodeClientMessage(bytes)).toEqual(message);
      let damaged: typeof joined | undefined;
      try {
        damaged = (decodeClientMessage(Uint8Array.from(bytes).with(at, byte)) as Partial<typeof message>).request?.joined;
      } catch (reason) {
        expect(reason).toMatchObject({ name: "CfsError" });
      }
      expect(damaged?.members.filter(({ seq }) => seq <= damaged.afterSeq) ?? []).toEqual([]);
    }),
    { numRuns: 1000 },
  );
});
