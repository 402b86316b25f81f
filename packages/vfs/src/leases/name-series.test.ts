/** Which names a mount guesses. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test } from "vitest";
import { NameSeries } from "./name-series.ts";

function run(count: number, nameOf: (at: number) => string): { readonly requestCount: number; readonly unused: string[] } {
  const [series, guessed] = [new NameSeries(), new Set<string>()];
  let requestCount = 0;
  for (let at = 0; at < count; at++) {
    if (guessed.delete(nameOf(at))) continue;
    requestCount++;
    for (const name of series.after(rootInode, nameOf(at) as Name)) guessed.add(name);
  }
  return { requestCount, unused: [...guessed] };
}

test.each<[string, (at: number) => string]>([
  ["a stride", (at) => `${16 * at + 3}`],
  ["zeros before the counter, and numbers behind it", (at) => `part-${String(at).padStart(5, "0")}-r7.mp4`],
  ["a counter that falls", (at) => `log.${1_999 - at}`],
  ["more digits than a number has", (at) => `${10n ** 20n + BigInt(at)}`],
  ["eight ranks on one mount", (at) => `file.${at % 8}.${Math.floor(at / 8)}`],
])("names with %s need few requests", (_, nameOf) => {
  expect(run(2_000, nameOf).requestCount).toBeLessThan(150);
});

test("uneven steps get no guesses", () => {
  expect(run(100, (at) => `${at * at}`)).toEqual({ requestCount: 100, unused: [] });
});

test("a series is found behind many random names", () => {
  expect(run(5_000, (at) => (at < 1_500 ? `${at}x${at}` : `${at}`)).requestCount).toBeLessThan(2_200);
});

test("no guess is too long for a name, or below zero", () => {
  expect(run(10, (at) => `${"x".repeat(254)}${at}`).unused).toEqual([]);
  expect(run(10, (at) => `${9 - at}`).unused).toEqual([]);
});
