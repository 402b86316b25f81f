/**
 * Round trips of every binary form, and decoders on damaged and random bytes: a record, or CORRUPT,
 * and nothing else.
 */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { runs } from "../testing/runs.ts";
import { bookCodec } from "../transaction/transaction-format.ts";
import * as feed from "../feed/feed-format.ts";
import * as ofFeed from "../testing/feed-arbitraries.ts";
import * as dedupe from "../dedupe/dedupe-format.ts";
import * as origin from "../origins/origin-format.ts";
import * as writeBack from "../origins/write-back-format.ts";
import * as ofOrigin from "../testing/origin-arbitraries.ts";
import * as ofDedupe from "../testing/dedupe-arbitraries.ts";
import * as references from "../references/reference-format.ts";
import * as ofReferences from "../testing/reference-arbitraries.ts";
import * as quota from "../quotas/quota-format.ts";
import * as ofQuotas from "../testing/quota-arbitraries.ts";
import * as tree from "../trees/tree-format.ts";
import * as trash from "../trash/trash-format.ts";
import { decodeCommand, encodeCommand } from "./command-format.ts";
import * as content from "./content-format.ts";
import * as record from "./record-format.ts";
import * as system from "./system-format.ts";
import * as snapshot from "../snapshots/snapshot-format.ts";
import * as arbitrary from "../testing/arbitraries.ts";
import * as ofSnapshots from "../testing/snapshot-arbitraries.ts";

interface Form {
  readonly values: fc.Arbitrary<unknown>;
  readonly encode: (value: never) => Uint8Array;
  readonly decode: (bytes: Uint8Array) => unknown;
}

const counts = fc.maxSafeNat();
const trashIds = fc.record({
  parent: arbitrary.inodeNumbers,
  timeUs: counts,
  ino: arbitrary.inodeNumbers,
  name: fc.constantFrom("a", "\xff "),
});
const trashSettings = fc.record({
  number: counts,
  roots: fc.array(fc.record({ root: arbitrary.inodeNumbers, path: fc.constantFrom("/", "/\xe4"), keepMs: fc.integer({ min: 1 }) })),
});
const trashChanges = fc.oneof(
  fc.record({ kind: fc.constant("jobs"), text: fc.string() }),
  fc.record({ kind: fc.constant("settings"), settings: trashSettings }),
  fc.record({ kind: fc.constant("expire"), expiresMs: counts, ids: fc.array(trashIds) }),
  fc.record({ kind: fc.constant("purge"), ids: fc.array(trashIds) }),
);
const trashCommands = fc.oneof(
  trashChanges.map((change) => ({ type: "changeTrash", change })),
  trashIds.map(({ ino, ...restores }) => {
    const change = { caller: { uid: 1, gid: 2, groups: [3] }, time: { sec: 4, nsec: 5 } };
    return { type: "link", restores, ino, parent: ino, name: "b", ...change };
  }),
);
const concurrentCommands = arbitrary.commands
  .filter(({ type }) => ["makeNode", "link", "unlink", "rename"].includes(type))
  .map((command) => ({ ...command, isConcurrent: true }));
const forms: Readonly<Record<string, Form>> = {
  inode: { values: arbitrary.inodes.map((inode) => ({ ...inode, inline: null })), encode: record.encodeInode, decode: record.decodeInode },
  dirent: {
    values: fc.record({ ino: arbitrary.inodeNumbers, kind: fc.constantFrom("file", "socket") }),
    encode: record.encodeDirent,
    decode: record.decodeDirent,
  },
  orphan: { values: arbitrary.clientIds, encode: record.encodeOrphan, decode: record.decodeOrphan },
  region: { values: arbitrary.regions, encode: content.encodeRegion, decode: content.decodeRegion },
  runs: { values: fc.oneof(arbitrary.regionRuns, fc.constant("bitmaps")), encode: content.encodeRuns, decode: content.decodeRuns },
  bitmap: { values: fc.uint8Array({ minLength: 256, maxLength: 256 }), ...content.bitmapCodec },
  segment: { values: arbitrary.segments, encode: content.encodeSegment, decode: content.decodeSegment },
  logRun: {
    values: fc.record({ run: counts, liveExtents: counts, liveBytes: counts }),
    ...content.logRunCodec,
  },
  session: { values: arbitrary.sessions, encode: system.encodeSession, decode: system.decodeSession },
  superblock: { values: arbitrary.superblocks, encode: system.encodeSuperblock, decode: system.decodeSuperblock },
  usage: {
    values: fc.record({
      inodes: counts,
      allocatedBytes: counts,
      segmentLiveBytes: counts,
      segmentStoredBytes: counts,
      fragmentBytes: counts,
      segments: counts,
      journalLiveBytes: counts,
      reservedBytes: counts,
    }),
    encode: system.encodeUsage,
    decode: system.decodeUsage,
  },
  trashSettings: { values: trashSettings, ...trash.trashSettingsCodec },
  tree: { values: ofQuotas.trees, ...tree.treeCodec },
  originMark: { values: ofOrigin.marks, ...origin.originMarkCodec },
  originSums: { values: ofOrigin.sums, ...origin.originSumsCodec },
  originFill: { values: ofOrigin.fills, ...origin.fillCodec },
  skippedKeys: { values: ofOrigin.skipped, ...origin.skippedKeysCodec },
  unsentInode: { values: ofOrigin.unsentInodes, ...writeBack.unsentInodeCodec },
  ownKey: { values: ofOrigin.ownKeys, ...writeBack.ownKeyCodec },
  originCommand: { values: ofOrigin.commands, encode: encodeCommand, decode: decodeCommand },
  dedupeHead: { values: ofDedupe.heads, ...dedupe.dedupeHeadCodec },
  queuedFile: { values: ofDedupe.queuedFiles, ...dedupe.waitingFileCodec },
  indexEntry: { values: ofDedupe.indexEntries, ...dedupe.indexEntryCodec },
  indexedSegment: { values: ofDedupe.indexedSegments, encode: content.encodeSegment, decode: content.decodeSegment },
  dedupeCommand: { values: ofDedupe.commands, encode: encodeCommand, decode: decodeCommand },
  homes: { values: ofReferences.homes, ...references.homesCodec },
  referencePass: { values: ofReferences.passes, ...references.referencePassCodec },
  leftFragment: { values: ofReferences.leftFragments, ...references.leftFragmentCodec },
  reclaimCommand: { values: ofReferences.commands, encode: encodeCommand, decode: decodeCommand },
  treeWalk: { values: ofQuotas.walks, ...tree.treeWalkCodec },
  quota: { values: ofQuotas.quotas, ...quota.quotaCodec },
  quotaUsage: { values: ofQuotas.amounts, ...quota.amountCodec },
  ownerCount: { values: ofQuotas.ownerCounts, ...quota.ownerCountCodec },
  quotaCommand: { values: ofQuotas.commands, encode: encodeCommand, decode: decodeCommand },
  trashSums: { values: fc.record({ entryCount: counts, heldBytes: counts }), ...trash.trashSumsCodec },
  trashEntry: { values: fc.record({ removerUid: fc.nat(), keepMs: counts, expiresMs: counts }), ...trash.trashEntryCodec },
  trashHold: { values: fc.record({ entryCount: counts, heldBytes: counts, name: fc.constant("a") }), ...trash.trashHoldCodec },
  feedPage: { values: fc.array(ofFeed.items), ...feed.feedPageCodec },
  feedHead: { values: fc.record({ isOn: fc.boolean(), first: counts, count: counts, sealed: counts }), ...feed.feedHeadCodec },
  pastDirectory: { values: ofFeed.pastDirectories, ...feed.pastDirectoryCodec },
  feedBatch: { values: ofFeed.batches, ...feed.feedBatchCodec },
  feedSettings: { values: ofFeed.settings, ...feed.feedSettingsCodec },
  webhooks: { values: fc.array(ofFeed.webhooks), ...feed.webhooksCodec },
  feedCommand: { values: ofFeed.commands, encode: encodeCommand, decode: decodeCommand },
  concurrentCommand: { values: concurrentCommands, encode: encodeCommand, decode: decodeCommand },
  trashCommand: { values: trashCommands, encode: encodeCommand, decode: decodeCommand },
  book: { values: arbitrary.transactionBooks, ...bookCodec },
  command: { values: arbitrary.commands, encode: encodeCommand, decode: decodeCommand },
  "command of snapshots": { values: ofSnapshots.commands, encode: encodeCommand, decode: decodeCommand },
  "record of cuts": { values: ofSnapshots.cuts, ...snapshot.cutsCodec },
  snapshot: { values: ofSnapshots.snapshots, ...snapshot.snapshotCodec },
  schedule: { values: ofSnapshots.schedules, ...snapshot.scheduleCodec },
  "list of versions": { values: ofSnapshots.marks, ...snapshot.marksCodec },
};

/** Views of Buffers and plain arrays compare as the same bytes. */
function plain(value: unknown): unknown {
  return JSON.parse(
    JSON.stringify(value, (_key, part: unknown) =>
      part instanceof Uint8Array
        ? `hex:${Buffer.from(part).toString("hex")}`
        : isBufferJson(part)
          ? `hex:${Buffer.from(part.data).toString("hex")}`
          : part,
    ),
  );
}

function isBufferJson(part: unknown): part is { readonly data: readonly number[] } {
  return typeof part === "object" && part !== null && "type" in part && part.type === "Buffer" && "data" in part;
}

function decodesOrIsCorrupt(form: Form, bytes: Uint8Array): void {
  let value: unknown;
  try {
    value = form.decode(bytes);
  } catch (reason) {
    expect(reason).toBeInstanceOf(CfsError);
    expect((reason as CfsError).code).toBe("CORRUPT");
    return;
  }
  // What was understood can be said again.
  expect(plain(form.decode(form.encode(value as never)))).toEqual(plain(value));
}

describe.each(Object.entries(forms))("the binary form of a %s", (_name, form) => {
  test("gives back what went in", () => {
    fc.assert(
      fc.property(form.values, (value) => {
        expect(plain(form.decode(form.encode(value as never)))).toEqual(plain(value));
      }),
      { numRuns: runs(200) },
    );
  });

  test("refuses every cut and every addition", () => {
    fc.assert(
      fc.property(form.values, fc.nat(), (value, draw) => {
        const bytes = form.encode(value as never);
        expect(() => form.decode(bytes.subarray(0, draw % bytes.length))).toThrow("CORRUPT");
        expect(() => form.decode(Buffer.concat([bytes, Buffer.from([draw & 255])]))).toThrow("CORRUPT");
      }),
      { numRuns: runs(100) },
    );
  });

  // oxlint-disable-next-line vitest/expect-expect -- decodesOrIsCorrupt expects
  test("survives damage and noise", () => {
    const damage = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 4 });
    fc.assert(
      fc.property(form.values, damage, (value, places) => {
        const bytes = Uint8Array.from(form.encode(value as never));
        for (const [at, byte] of places) bytes[at % bytes.length] = byte;
        decodesOrIsCorrupt(form, bytes);
      }),
      { numRuns: runs(300) },
    );
    fc.assert(
      fc.property(fc.uint8Array({ maxLength: 60 }), fc.nat(64), (bytes, first) => decodesOrIsCorrupt(form, Uint8Array.of(first, ...bytes))),
      { numRuns: runs(500) },
    );
  });
});

test("a stored inode keeps its birth and its home, and a mount gets neither", () => {
  const form = forms["inode"] as Form;
  fc.assert(
    fc.property(ofSnapshots.storedInodes, fc.nat(), fc.nat(255), (inode, draw, byte) => {
      const bytes = record.encodeInode(inode);
      expect(plain(record.decodeInode(bytes))).toEqual(plain(inode));
      const writer = new ByteWriter();
      record.writeInode(writer, inode, false);
      const sent = writer.take();
      const bare = { ...inode, born: undefined, home: undefined };
      expect(plain(record.decodeInode(sent))).toEqual(plain(bare));
      if (bytes.length === sent.length) return;
      // Without the whole trailer it is an inode of an earlier release.
      const at = sent.length + 1 + (draw % (bytes.length - sent.length - 1));
      expect(() => record.decodeInode(bytes.subarray(0, at))).toThrow("CORRUPT");
      expect(() => record.decodeInode(Buffer.concat([bytes, Uint8Array.of(byte)]))).toThrow("CORRUPT");
      decodesOrIsCorrupt(form, Uint8Array.from(bytes).with(at - (draw % 2), byte));
    }),
    { numRuns: runs(300) },
  );
});

test("a version is any bytes, absent or trimmed, and nothing else", () => {
  const form: Form = { values: fc.uint8Array(), encode: snapshot.encodeVersion, decode: snapshot.decodeVersion };
  fc.assert(
    fc.property(fc.oneof(fc.constantFrom("absent" as const, "trimmed" as const), fc.uint8Array()), fc.uint8Array(), (version, noise) => {
      expect(plain(snapshot.decodeVersion(snapshot.encodeVersion(version)))).toEqual(plain(version));
      decodesOrIsCorrupt(form, noise);
    }),
  );
  for (const wrong of [[], [0, 0], [2, 0], [3]]) expect(() => snapshot.decodeVersion(Uint8Array.from(wrong))).toThrow("CORRUPT");
});

test("a count of 2^53 costs nothing but an error", () => {
  const huge = [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f];
  for (const decode of [content.decodeRegion, content.decodeRuns]) expect(() => decode(Uint8Array.of(1, ...huge, 1, 1))).toThrow("CORRUPT");
});

test("an inode travels with or without its inline bytes", () => {
  fc.assert(
    fc.property(arbitrary.inodes, fc.boolean(), (inode, withInline) => {
      const writer = new ByteWriter();
      record.writeInode(writer, inode, withInline);
      const read = record.readInode(new ByteReader(writer.take(), "test"));
      expect(plain(read)).toEqual(plain({ ...inode, inline: withInline ? inode.inline : null }));
    }),
  );
});

test("the layouts on disk stay as they are", () => {
  const inode = record.encodeInode({
    ino: 65_536 as never,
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
    mtimeSec: 3,
    mtimeNsec: 4,
    ctimeSec: 5,
    ctimeNsec: 6,
    birthSec: -1,
    birthNsec: 8,
    parent: 0,
    entryCount: 0,
    target: null,
    inlineBytes: 3,
    inline: Uint8Array.of(1, 2, 3),
    hasExtents: false,
    xattrNames: ["user.a"],
  });
  expect(Buffer.from(inode).toString("hex")).toMatchInlineSnapshot(
    `"01000080800401a401010201030303010000000000000002000000030000000000000004000000050000000000000006000000ffffffffffffffff080000000106757365722e61"`,
  );
  const reap = encodeCommand({
    type: "unlink",
    parent: 65_536 as never,
    name: "a" as never,
    directory: true,
    caller: { uid: 1, gid: 2, groups: [3] },
    time: { sec: 4, nsec: 5 },
  });
  expect(Buffer.from(reap).toString("hex")).toMatchInlineSnapshot(`"0301808004016101020203040000000000000005000000"`);
  const region = content.encodeRegion({
    extents: [
      { offsetBytes: 1, lengthBytes: 2, source: { kind: "log", entryIndex: 4096, payloadOffsetBytes: 5 } },
      { offsetBytes: 3, lengthBytes: 300, source: { kind: "chunk", segment: 7 as never, chunkIndex: 8, rawOffsetBytes: 9 } },
      { offsetBytes: 400, lengthBytes: 1, source: { kind: "reserved" } },
    ],
  });
  expect(Buffer.from(region).toString("hex")).toMatchInlineSnapshot(`"010301020080200500ac0201070809610102"`);
});

test("a stored inode keeps who is charged for it, and the second count of its names", () => {
  const place = fc.record({ directory: arbitrary.inodeNumbers, tree: arbitrary.inodeNumbers, nameCount: fc.integer({ min: 1 }) });
  const links = fc.record({ places: fc.array(place), restTree: arbitrary.inodeNumbers, isRestMixed: fc.boolean() });
  const charges = fc.record(
    {
      tree: arbitrary.inodeNumbers,
      isOwnerCharged: fc.constant(true as const),
      xattrChargeBytes: fc.nat(),
      links,
      nameCount: fc.integer({ min: 2 }),
    },
    { requiredKeys: [] },
  );
  const property = fc.property(ofSnapshots.storedInodes, charges, (inode, charged) => {
    expect(record.decodeInode(record.encodeInode({ ...inode, ...charged }))).toEqual({ ...inode, ...charged });
  });
  fc.assert(property, { numRuns: runs(100) });
});
