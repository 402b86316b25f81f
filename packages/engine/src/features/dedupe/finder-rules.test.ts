/** Equal hashes are not enough: bytes, tenant and parity decide what may be shared. */
import { randomBytes } from "node:crypto";
import { CfsError, rootInode, silentLogger } from "@cfs/core";
import { locate } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import type { ChunkSource } from "../../upkeep/reclaim/moves.ts";
import { ChunkFinder } from "./chunk-finder.ts";
import type { FoundChunk } from "./chunk-finder.ts";

test("a stored chunk replaces only the same bytes of the same tenant, and costs them no parity", async () => {
  await using bed = await EngineBed.start();
  const { deduper } = bed.work;
  const { reduction, trees, shards } = bed.engine;
  const { state } = shards.first;
  const top = await bed.makeDirectory("top");
  deduper.quietMs = 0;
  await reduction.set(top, "/top", { dedupe: true });
  await trees.whenCounted(top);
  const bytes = randomBytes(1_000);
  const range = { ino: await bed.create(0, rootInode), offsetBytes: 0, lengthBytes: bytes.length };
  for (const ino of [range.ino, await bed.create(0, top)]) await bed.write({ ...range, ino, bytes });
  await expect.poll(() => reduction.pending()).toMatchObject({ files: 0 });
  const stored = (await bed.segments()).find(({ isIndexed }) => isIndexed) ?? expect.unreachable();
  const fingerprint = stored.chunks[0]?.fingerprint ?? expect.unreachable();
  const source = locate(state, state.inode(range.ino) ?? expect.unreachable(), 0, 1)[0]?.source as ChunkSource;
  const same: FoundChunk = { fingerprint, bytes, uses: [{ ...range, references: [{ ...range, source }] }] };
  const others = [
    { ...same, bytes: randomBytes(1_000) },
    { ...same, fingerprint: { ...fingerprint, tenant: top } },
  ];

  // The index is only a hint, and may be wrong.
  vi.spyOn(state.dedupe, "lookUp").mockReturnValue({ segment: stored.id, chunkIndex: 0 });
  expect(await deduper.finder.storedCopy(state, same)).toMatchObject({ segment: stored.id });
  for (const other of others) expect(await deduper.finder.storedCopy(state, other)).toBeNull();
  expect(deduper.finder.distinct([same, ...others])).toHaveLength(3);

  const segmentOf = state.segment.bind(state);
  const withMoreParity = { ...(segmentOf(source.segment) ?? expect.unreachable()), m: stored.m + 1 };
  const onlyInTier = { ...stored, places: [] };
  const reads = vi.spyOn(bed.engine.reads, "readChunks");
  for (const changed of [withMoreParity, onlyInTier]) {
    using _ = vi.spyOn(state, "segment").mockImplementation((id) => (id === changed.id ? changed : segmentOf(id)));
    expect(await deduper.finder.storedCopy(state, same)).toBeNull();
  }
  expect(reads).not.toHaveBeenCalled();
});

test.each([
  ["CORRUPT", false, { chunks: [], rest: { beginBytes: 100 } }],
  ["IO", false, { chunks: [], rest: { beginBytes: 100 } }],
  ["IO", true, { code: "IO" }],
  ["UNREACHABLE", false, { code: "UNREACHABLE" }],
] as const)("bytes that give %s become no chunk; the cluster is in trouble: %s", async (code, isTroubled, outcome) => {
  const finder = new ChunkFinder({
    reads: { readChunks: () => Promise.reject(new CfsError(code, "no bytes")) },
    goals: { parityOf: () => 0 },
    packer: { survey: () => expect.unreachable() },
    isTroubled: () => isTroubled,
    logger: silentLogger,
  });
  const file = { ino: rootInode, arrival: 1, beginBytes: 0, endBytes: 100 };
  const stretches = [{ ino: rootInode, offsetBytes: 0, lengthBytes: 100, references: [] }];
  const cut = finder.cut({ file, tenant: 0, stretches, sizeBytes: 100, extentCount: 1, endBytes: 100 });
  expect(await cut.catch((reason: unknown) => reason)).toMatchObject(outcome);
});
