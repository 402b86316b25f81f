/** Encoders share their writers, so half a record must never get in front of the next one. */
import { rootInode } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { expect, test } from "vitest";
import { marksCodec } from "../snapshots/snapshot-format.ts";
import { clientId, World } from "../testing/world.ts";
import { encodeCommand } from "./command-format.ts";
import { encodeRegion, encodeRuns, encodeSegment } from "./content-format.ts";
import { encodeDirent, encodeInode, encodeOrphan } from "./record-format.ts";
import { encodeSession, encodeSuperblock, encodeUsage } from "./system-format.ts";

const world = new World();
const segment = {
  id: 1 as SegmentId,
  generation: 1,
  k: 1,
  m: 0,
  fragmentBytes: 0,
  segmentBytes: 0,
  places: [],
  chunks: [],
  isShared: false,
};

test.each<[string, (number: number) => Uint8Array]>([
  ["command", (regionsMax) => encodeCommand({ type: "dropContent", ino: rootInode, regionsMax })],
  ["inode", (sizeBytes) => encodeInode({ ...world.inode(rootInode), sizeBytes })],
  ["name", (ino) => encodeDirent({ kind: "file", ino: ino as typeof rootInode })],
  ["orphan", (number) => (number < 0 ? encodeInode({ ...world.inode(rootInode), sizeBytes: number }) : encodeOrphan(clientId))],
  ["region", (lengthBytes) => encodeRegion({ extents: [{ offsetBytes: 0, lengthBytes, source: { kind: "reserved" } }] })],
  ["runs", (end) => encodeRuns({ runs: [{ begin: 0, end }] })],
  ["segment", (liveBytes) => encodeSegment({ ...segment, liveBytes })],
  ["session", (seq) => encodeSession({ clientId, seq, grants: [], failures: [] })],
  ["superblock", (rulesVersion) => encodeSuperblock({ ...(world.server.superblock() ?? expect.unreachable()), rulesVersion })],
  ["usage", (inodes) => encodeUsage({ ...world.server.usage(), inodes })],
  ["versions", (cut) => marksCodec.encode([{ cut, hasLog: false }])],
])("a record is the same behind one that has failed: %s", (_what, encode) => {
  const before = encode(1);
  expect(() => encode(-1)).toThrow("not negative");
  expect(encode(1)).toEqual(before);
});
