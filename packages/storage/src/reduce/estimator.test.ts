import { expect, test } from "vitest";
import { seededRandom } from "../device/seeded-random.ts";
import { Estimator } from "./estimator.ts";
import type { EstimatorLimits } from "./estimator.ts";
import { familiesOf, loadsOf } from "./families.ts";

const mebi = 1 << 20;

/** zstd halves it. */
function digits(lengthBytes: number): Buffer {
  return Buffer.from(Buffer.from(seededRandom(1).bytes(new Uint8Array(lengthBytes / 2))).toString("hex"));
}

async function estimate(files: readonly (readonly Uint8Array[])[], limits: Partial<EstimatorLimits> = {}) {
  const estimator = new Estimator(limits);
  for (const blocks of files) await estimator.addFile(blocks);
  return { ...(await estimator.finish()), isSampled: estimator.isSampled };
}

test("each step gets its own savings, however the files are read", async () => {
  const text = digits(mebi);
  const edited = Buffer.from(text);
  for (let at = 0; at < mebi; at += 10_000) edited[at] = 0;
  const found = await estimate([[text], [text.subarray(0, 5), text.subarray(5, 300_001), text.subarray(300_001)], [edited]]);
  expect(found).toMatchObject({ logicalBytes: 3 * mebi, dedupeSavedBytes: mebi, isSampled: false });
  expect(found.compressionSavedBytes).toBeGreaterThan(0.8 * mebi);
  expect(found.deltaSavedBytes).toBeGreaterThan(0.4 * mebi);
  expect(found.storedBytes).toBeLessThan(0.7 * mebi);
});

test("small and empty files save nothing", async () => {
  expect(await estimate([[], [Buffer.alloc(4096)], [Buffer.alloc(4096)]])).toMatchObject({ logicalBytes: 8192, storedBytes: 8192 });
});

test("samples come near the whole", async () => {
  const text = digits(16 * mebi);
  const found = await estimate([[text], [text], [text]], { hashesMax: 128, sampleBytesMax: mebi });
  expect(found.isSampled).toBe(true);
  expect(Math.abs(found.storedBytes / (8.5 * mebi) - 1)).toBeLessThan(0.2);
});

test("a family is divided only if no segment can hold it, and empty sketches make none", () => {
  const chunks = [1, 2, 1, 0, 2, 0, 3, 3, 3, 3].map((word) => ({ sketch: [word, 0, 0], lengthBytes: 10 }));
  const loads = Array.from(loadsOf(familiesOf(chunks), { bytesMax: 30, countMax: 9 }), (load) =>
    load.map(({ sketch }) => sketch[0]).join(""),
  );
  expect(loads).toEqual(["11", "220", "033", "33"]);
});
