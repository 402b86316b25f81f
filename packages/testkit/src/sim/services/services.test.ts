/** A few seeds of `pnpm sim --services`, and the table of the manual that they stand for. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { pairName, services } from "./service-list.ts";
import { servicesFamily } from "./services-family.ts";

const page = readFileSync(new URL("../../../../../docs/operating/together.md", import.meta.url), "utf8");

/** Each as its row, its column and its text. */
function cellsOf(text: string): (readonly [string, string, string])[] {
  const tables = text.match(/^\| with \|.*\n(?:\|.*\n)+/gm) ?? [];
  return tables.flatMap((table) => {
    const lines = table.trimEnd().split("\n");
    const [head = [], , ...rows] = lines.map((line) => line.split("|").map((cell) => cell.trim()));
    const columns = head.slice(2, -1).map((link) => link.replace(/^\[(\w+)\].*/, "$1"));
    return rows.flatMap(([, row = "", ...cells]) => columns.map((column, at) => [row, column, cells[at] ?? ""] as const));
  });
}

test("the table has one verdict for each pair of the services that the tests switch", () => {
  const cells = cellsOf(page);
  const wanted = services.flatMap((row) => services.map((column) => `${row} ${column}`));
  expect(cells.map(([row, column]) => `${row} ${column}`).toSorted()).toEqual(wanted.toSorted());
  for (const [pair, [[row, column, text] = [], mirrored]] of Map.groupBy(cells, ([one, other]) => pairName(one, other))) {
    expect(text, pair).toMatch(row === column ? /^$/ : /^(?:works|(?:works so|refused) \(\d+\))$/);
    expect(mirrored?.[2] ?? "", pair).toBe(text);
  }
});

test("each note of the table exists and is used", () => {
  const used = new Set(cellsOf(page).flatMap(([, , text]) => text.match(/\d+/g) ?? []));
  const numbers = page.match(/^\d+(?=\. )/gm) ?? [];
  expect(numbers).toEqual(numbers.map((_, at) => String(at + 1)));
  expect(used).toEqual(new Set(numbers));
});

test.each([1, 2, 3, 4])("the services together equal the model: seed %i", async (seed) => {
  const { violation, checkCount } = await servicesFamily.run(seed, { trace: null, planted: null });
  expect(violation).toBeNull();
  expect(checkCount).toBeGreaterThan(0);
});
