/** Hollow drives hold what the product would have stored, and lose what a real drive would lose. */
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { blake3, crc32c } from "@cfs/native";
import { decodeOrigin, decodeSegmentTable, nativeCodec } from "@cfs/storage";
import { expect, test } from "vitest";
import { flat, prompt, rowOf } from "./figures.ts";
import type { Goal } from "./figures.ts";
import { HollowDrive } from "./hollow-drive.ts";
import { HollowSegments } from "./hollow-segments.ts";
import { dataBytes, fragmentBytes, Layout, shapeOf, slotBytes, slotsPerContainer, width } from "./layout.ts";
import { Tally } from "./tally.ts";

const shape = { albumCount: 20, segmentsPerAlbum: 23, shardCount: 3, serverCount: 1, rulesVersion: 11 };
const segments = new HollowSegments(new Layout(shape), "ab".repeat(16));

function bytesOf(fragment: number): Buffer {
  const bytes = Buffer.alloc(slotBytes);
  segments.copy(fragment, bytes, 0);
  return bytes;
}

test.for([1, 3])("on %i servers, each slot has the one fragment that names it", (serverCount) => {
  const layout = new Layout({ ...shape, serverCount });
  const counts = Array.from({ length: serverCount * width + 1 }, () => 0);
  for (let fragment = 0; fragment < layout.segmentCount * width; fragment++) {
    const turn = Math.floor(fragment / width);
    const { drive, container, offsetBytes } = layout.placeOf(turn, fragment % width);
    expect(layout.fragmentAt(drive, (container - 1) * slotsPerContainer + offsetBytes / slotBytes)).toBe(fragment);
    expect(layout.turnOfId(layout.segmentAt(turn).id)).toBe(turn);
    counts[drive] = (counts[drive] ?? 0) + 1;
  }
  expect(counts.map((_, drive) => layout.slotCountOf(drive))).toEqual(counts);
});

test.for([0, 1, 22])("segment %i of an album has valid checksums, parity and table", (number) => {
  const turn = segments.layout.turnOf(7, number);
  const { id, pieces } = segments.layout.segmentAt(turn);
  const wholes = Array.from({ length: width }, (_, index) => bytesOf(turn * width + index));
  const payloads = wholes.map((whole): Buffer | null => whole.subarray(4096));
  const header = nativeCodec.decodeHeader(bytesOf(turn * width).subarray(0, 4096));
  for (const [index, whole] of wholes.entries()) {
    const rebuilt = Buffer.alloc(slotBytes);
    nativeCodec.rebuild(4, 2, payloads.with(index, null), index, rebuilt.subarray(-fragmentBytes));
    nativeCodec.sealFragment(rebuilt, header, index);
    expect(rebuilt.equals(whole)).toBe(true);
  }
  const bytes = Buffer.concat(payloads as Buffer[]).subarray(dataBytes, header.segmentBytes);
  const table = decodeSegmentTable(bytes, crc32c);
  expect([header.segment, table.segmentId, header.tableHash]).toEqual([id, id, blake3(bytes)]);
  expect(table.pieces.map(({ origin }) => decodeOrigin(origin))).toEqual(
    pieces.map(({ file, offsetBytes }) => ({ ino: segments.layout.inodeOf(7, file), offsetBytes })),
  );
});

test("a drive takes only right fragments, and remembers what came and went", () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "cfs-hollow-"));
  using tally = new Tally(folder.path);
  using drive = new HollowDrive(segments, tally, join(folder.path, "0"), 0);
  const [right, wrong, first] = [bytesOf(9), bytesOf(9), tally.watch("added", "read")];
  wrong.writeUInt8(wrong.readUInt8(70_000) ^ 1, 70_000);
  expect([drive.absorb(5, wrong, 8192), first()]).toEqual([false, null]);
  tally.add("read", 1, 70);
  expect(drive.absorb(5, right, 8192)).toBe(true);
  tally.add("read", 1, 70);
  drive.free(4, slotBytes, 2 * slotBytes + 1);

  using again = new HollowDrive(segments, tally, drive.path, 0);
  const read = Buffer.alloc(slotBytes + 8192);
  expect([again.fill(5, read, 4096), read.subarray(4096, -4096).equals(right), first()]).toEqual([slotBytes, true, 70]);
  expect(again.held(4, 0, 4 * slotBytes).map(({ offsetBytes }) => offsetBytes / slotBytes)).toEqual([0, 3]);
  expect(again.usedBytes / slotBytes).toBe(20 * 23 + 1 - 2);
  again.free(5, 0, Infinity);
  expect(drive.held(5)).toEqual([]);
});

test("a size that no bed can have is refused", () => {
  const rest = { shardCount: 256, serverCount: 1, rulesVersion: 11 };
  expect(shapeOf(50e12, 20e6, rest)).toMatchObject({ albumCount: 200_000, segmentsPerAlbum: 119 });
  expect(() => shapeOf(1e9, 0, rest)).toThrow("raise --files");
  expect(() => shapeOf(1e9, 1e6, rest)).toThrow("raise --data");
  expect(() => shapeOf(500e12, 20e6, rest)).toThrow("raise --shards");
});

test("a figure meets its goal only if it was measured", () => {
  const isMet = (value: number, tenth: number | null, goal: Goal) => rowOf("", { name: "", unit: "records", value, goal }, tenth).isMet;
  expect([isMet(2_400, 2_000, flat), isMet(2_401, 2_000, flat), isMet(64, 0, flat), isMet(5, null, flat)]).toEqual([
    true,
    false,
    true,
    null,
  ]);
  expect([isMet(9_999, null, prompt), isMet(10_000, 5, prompt), isMet(NaN, 5, prompt)]).toEqual([true, false, false]);
});
