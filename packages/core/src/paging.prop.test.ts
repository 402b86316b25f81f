import fc from "fast-check";
import { expect, test } from "vitest";
import { CfsError } from "./errors.ts";
import { firstPage, pageOf, PageWindow } from "./paging.ts";
import type { ListRules } from "./paging.ts";

const rules: ListRules<number> = { textOf: (id) => `Row ${id}`, keyOf: (id) => [`n${id}`], orders: { size: (id) => id % 5 } };
const ids = fc.uniqueArray(fc.nat(300), { maxLength: 60, size: "max" });
const queries = fc.record({
  search: fc.constantFrom("", " 1 rOW"),
  order: fc.constantFrom("", "size", "-size"),
  after: fc.constant(""),
  limit: fc.integer({ min: 1, max: 7 }),
});

function expected(all: number[], { search, order }: typeof firstPage): number[] {
  const sign = order === "" ? 0 : order === "size" ? 1 : -1;
  return all
    .filter((id) => search === "" || String(id).includes("1"))
    .sort((one, other) => sign * ((one % 5) - (other % 5)) || one - other);
}

test("a row that stays comes once and in order, while others come and go", () => {
  fc.assert(
    fc.property(ids, fc.infiniteStream(ids), queries, (staying, passing, query) => {
      const seen: number[] = [];
      let after = "";
      do {
        const { rows, page } = pageOf(new Set([...(passing.next().value as number[]), ...staying]), rules, { ...query, after });
        seen.push(...rows);
        after = page.next;
      } while (after !== "" && seen.length < 400);
      expect(seen.filter((id) => staying.includes(id))).toEqual(expected(staying, query));
    }),
    { numRuns: 30 },
  );
});

test("a window gives the right page or none, with the way back", () => {
  fc.assert(
    fc.property(ids, queries, fc.nat(), fc.nat(9), (all, query, pick, spareRows) => {
      const [sorted, cursors, { limit }] = [expected(all, query), [""], query];
      while (cursors.length * limit < sorted.length) cursors.push(pageOf(all, rules, { ...query, after: cursors.at(-1) ?? "" }).page.next);
      const own = pick % cursors.length;
      const window = new PageWindow(rules, { ...query, after: cursors[own] ?? "" }, spareRows);
      for (const id of all) window.add(id);
      for (const [at, after] of cursors.entries()) {
        const found = window.cut({ ...query, after });
        if (found === null && Math.abs(at - own) * limit > spareRows) continue;
        const page = { matchCount: sorted.length, skippedCount: at * limit, previous: cursors[at - 1] ?? "", next: cursors[at + 1] ?? "" };
        expect(found).toEqual({ rows: sorted.slice(at * limit, (at + 1) * limit), page });
      }
    }),
  );
});

test("keys that read alike, or that JSON lacks, still lead to the next page", () => {
  const all = [-Infinity, Number.NaN, Infinity, "a01", "a1", "e\u0301", "\u00e9"];
  let after = "";
  for (const wanted of all) {
    const { rows, page } = pageOf(
      all.toReversed(),
      { textOf: String, keyOf: (one) => [one], orders: {} },
      { ...firstPage, after, limit: 1 },
    );
    expect(rows).toEqual([wanted]);
    after = page.next;
  }
});

test("any cursor and order gives a page or INVALID", () => {
  const cursors = fc.oneof(
    fc.string(),
    fc.json(),
    fc.array(fc.jsonValue()).map((parts) => JSON.stringify(["", ...parts])),
  );
  const outcome = (after: string, order: string): unknown => {
    try {
      return pageOf([1, 2, 3], rules, { ...firstPage, after, order }).page.matchCount;
    } catch (reason) {
      return reason instanceof CfsError ? reason.code : reason;
    }
  };
  fc.assert(
    fc.property(cursors, (after) => {
      expect([3, "INVALID"]).toContain(outcome(after, ""));
    }),
  );
  expect([outcome("", "constructor"), outcome("", "-"), outcome('["size",1]', "-size"), outcome('["",{"toString":1}]', "")]).toEqual(
    Array(4).fill("INVALID"),
  );
});
