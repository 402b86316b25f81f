/** A few seeds of `pnpm sim --services`, and the table of the manual that they stand for. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { pairName, services } from "./service-list.ts";
import { servicesFamily } from "./services-family.ts";

const page = readFileSync(new URL("../../../../../docs/operating/together.md", import.meta.url), "utf8");

/** Of the first table: each as its row, its column and its text. */
function cellsOf(text: string): (readonly [string, string, string])[] {
  const lines = /^\|.*(?:\n\|.*)*/m.exec(text)?.[0].split("\n") ?? [];
  const [head = [], , ...rows] = lines.map((line) =>
    line
      .replaceAll(/\[(\w+)\]\S+/g, "$1")
      .slice(2, -2)
      .split(" | "),
  );
  return rows.flatMap(([row = "", ...cells]) => cells.map((cell, at) => [row, head[at + 1] ?? "", cell] as const));
}

test("the table has one verdict for each pair of the services that the tests switch", () => {
  const cells = cellsOf(page);
  const wanted = services.flatMap((row, at) => services.slice(0, at).map((column) => pairName(row, column)));
  expect(cells.map(([row, column]) => pairName(row, column)).toSorted()).toEqual(wanted.toSorted());
  for (const [row, column, text] of cells) expect(text, pairName(row, column)).toMatch(/^(?:works|(?:refused )?\(\d+\))$/);
});

test("each note of the table exists and is used", () => {
  const used = new Set(cellsOf(page).flatMap(([, , text]) => text.match(/\d+/g) ?? []));
  const numbers = page.match(/^\d+(?=\. )/gm) ?? [];
  expect(numbers).toEqual(numbers.map((_, at) => String(at + 1)));
  expect(used).toEqual(new Set(numbers));
});

const seeds = process.env["CFS_LONG"] === "1" ? [1, 2, 3, 4] : [1, 2];

test.each(seeds)("the services together equal the model: seed %i", async (seed) => {
  const { violation, checkCount } = await servicesFamily.run(seed, { trace: null, planted: null });
  expect(violation).toBeNull();
  expect(checkCount).toBeGreaterThan(0);
});
