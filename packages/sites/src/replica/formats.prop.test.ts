import { CfsError, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { FileSpan } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { addSpan } from "./contents.ts";
import { idMapOf } from "./id-map.ts";
import { endOf, pageShape, spansMax, spansShape } from "./item-format.ts";
import type { Item, Node, Put } from "./item-format.ts";
import { readBytesMax, replyShapes, requestShape } from "./message-format.ts";
import { decode, encode } from "./shape-format.ts";
import type { Shape } from "./shape-format.ts";
import { noteShape } from "./state-format.ts";

const [name, ino, time] = ["\xff" as Name, rootInode, { sec: -1, nsec: 2 }];
const xattrs = [{ name: "user.é", value: new Uint8Array([1]) }];
const node: Node = {
  kind: "file",
  mode: 0o4755,
  uid: 1,
  gid: 2,
  rdev: 0,
  sizeBytes: 9,
  atime: time,
  mtime: time,
  changedMs: 3,
  target: null,
  xattrs,
};
const span = { offsetBytes: 1, lengthBytes: 8, isHole: false };
const put: Put = { type: "put", parent: ino, name, ino, node, content: "spans", spans: [span], isOnlyName: true, displaces: false };
const items: Item[] = [
  put,
  { type: "drop", parent: ino, name },
  { type: "pair", ino, yours: ino },
  { type: "missed", parent: ino, name, ino, wasRemoved: true },
  { type: "loser", name: "0123456789ab" as Name, ino, node, spans: [] },
];
const piece = { file: { type: "path", names: [name] }, offsetBytes: 2 ** 50, lengthBytes: readBytesMax } as const;
const hello = { era: 1, round: 2, role: "copy", isFirst: true, wantsTurn: true, isWorking: false, lagBytes: 1, timeMs: 5, problem: null };

test.each<[string, Shape<unknown>, unknown]>([
  ["page", pageShape, items],
  ["request", requestShape, { era: 1, round: 2, question: { type: "read", pieces: [piece] } }],
  ["hello", replyShapes.hello, { type: "value", value: { ...hello, offer: { putPages: 1, dropPages: 2, dataBytes: 3 } } }],
  ["read", replyShapes.read, { type: "value", value: [{ type: "failure", errno: 5, text: "é" }] }],
  ["list", replyShapes.list, { type: "value", value: { entries: [{ name, node, hash: "h" }], next: 7 } }],
  ["note", noteShape, { kind: "moved", path: "/a", timeMs: 1, hasFirstWon: true, otherPath: "/b", winnerTag: "1 2 3" }],
])("a %s comes back as it was, and a damaged one gives a message or a clear error", (_, shape, value) => {
  const bytes = new Uint8Array(encode(shape, value));
  const plain = (one: unknown): unknown => structuredClone(one);
  expect(plain(decode(shape, bytes))).toEqual(value);
  const damage = fc.array(fc.tuple(fc.nat(bytes.length), fc.nat(3), fc.uint8Array({ maxLength: 9 })), { minLength: 1, maxLength: 3 });
  const endOfDecoding = (damaged: readonly number[]): unknown => {
    try {
      return typeof encode(shape, decode(shape, Uint8Array.from(damaged)));
    } catch (reason) {
      return reason instanceof CfsError ? reason.code : reason;
    }
  };
  const property = fc.property(damage, (cuts) => {
    const damaged = cuts.reduce((all, [at, count, more]) => all.toSpliced(at, count, ...more), [...bytes]);
    expect(["object", "CORRUPT", "NOT_SUPPORTED"]).toContain(endOfDecoding(damaged));
  });
  fc.assert(property, { numRuns: 500 });
});

test.each<Partial<Put>>([
  ...["..", ".", "", "a/b", "a\0", "x".repeat(256)].map((text) => ({ name: text as Name })),
  { spans: [span, span] },
  { node: { ...node, sizeBytes: 8 } },
  { node: { ...node, kind: "symlink" } },
  { node: { ...node, xattrs: [{ name: "system.cfs.legal_hold", value: new Uint8Array(1) }] } },
])("wrong put %# is refused", (wrong) => {
  expect(() => decode(pageShape, encode(pageShape, [{ ...put, ...wrong }]))).toThrow("CORRUPT");
});

test("a read has a limit", () => {
  const request = encode(requestShape, { era: 0, round: 1, question: { type: "read", pieces: [piece, piece] } });
  expect(() => decode(requestShape, request)).toThrow("too large a read");
});

test("too many ranges are joined, and still cover each byte", () => {
  const all = Array.from({ length: spansMax + 9_000 }, (_, at) => ({
    offsetBytes: at * 10 + (at % 7),
    lengthBytes: 2,
    isHole: at % 3 === 0,
  }));
  const spans: FileSpan[] = [];
  for (const one of all) addSpan(spans, one);
  const covered = new Uint8Array(endOf(all.at(-1)));
  for (const one of decode(spansShape, encode(spansShape, spans))) covered.fill(one.isHole ? 1 : 2, one.offsetBytes, endOf(one));
  expect(all.filter((one) => covered.subarray(one.offsetBytes, endOf(one)).some((kind) => kind < (one.isHole ? 1 : 2)))).toEqual([]);
});

test("each id comes back as it was, whatever the map", () => {
  const ids = fc.shuffledSubarray([0, 1, 2, 3, 4, 5], { minLength: 3, maxLength: 3 });
  fc.assert(
    fc.property(ids, ids, fc.nat(6), (from, to, uid) => {
      const { inward, outward } = idMapOf({ users: from.map((theirs, at) => ({ theirs, mine: to[at] ?? 0 })), groups: [] });
      expect(outward(inward({ ...node, uid })).uid).toBe(uid);
      expect(from.map((theirs) => inward({ ...node, uid: theirs }).uid)).toEqual(to);
    }),
  );
  expect(() => idMapOf({ users: [1, 2].map((theirs) => ({ theirs, mine: 3 })), groups: [] })).toThrow("two partners");
});
