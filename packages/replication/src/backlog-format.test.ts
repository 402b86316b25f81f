import { crc32c } from "@cfs/native";
import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { appended } from "./testing/log-bed.ts";
import { decodeRuns, encodeRun } from "./backlog-format.ts";
import type { Checksum } from "./backlog-format.ts";

const runs = [1, 2].map((term) => ({ prevIndex: 5 * term, prevTerm: term, entries: appended(7, term + 1, 5 * term + 1, 5).entries }));
const entries = runs.flatMap((run) => run.entries);
const encoded = (checksum: Checksum): Buffer => Buffer.concat(runs.map((run) => encodeRun(7, run, checksum)));

test("runs count only for their group and place", () => {
  expect(decodeRuns(7, 5, encoded(crc32c), crc32c)).toEqual({ prevIndex: 5, prevTerm: 1, entries });
  expect([decodeRuns(8, 5, encoded(crc32c), crc32c).entries, decodeRuns(7, 4, encoded(crc32c), crc32c).entries]).toEqual([[], []]);
});

test("damage leaves a first part, and never throws, even where the checksum fits", () => {
  const random = seededRandom(1);
  for (let at = 0; at < encoded(crc32c).length; at++) {
    const decoded = (checksum: Checksum): typeof entries => [
      ...decodeRuns(7, 5, encoded(checksum).fill(random.next() * 256, at, at + 1), checksum).entries,
    ];
    expect(JSON.stringify(entries)).toContain(JSON.stringify(decoded(crc32c)).slice(0, -1));
    expect(decoded(() => 0).every(({ index }, place) => index === 6 + place)).toBe(true);
  }
});
