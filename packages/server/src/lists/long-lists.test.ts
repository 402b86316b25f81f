import { setImmediate } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import { firstPage } from "@cfs/core/paging";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { batchesOf, LongLists } from "./long-lists.ts";
import type { LongList } from "./long-lists.ts";

/** Each batch takes `batchMs`. */
function bedOf(rowCount: number, batchMs: number) {
  const clock = new ManualClock();
  const state = { rows: Array.from({ length: rowCount }, (_, at) => at), scanCount: 0, batchCount: 0 };
  const list: LongList<number> = {
    id: "numbers",
    tenantId: null,
    rules: { textOf: String, keyOf: (row) => [row], orders: {} },
    async *batches() {
      state.scanCount++;
      for await (const batch of batchesOf(state.rows)) {
        state.batchCount++;
        clock.advance(batchMs);
        yield batch;
      }
    },
  };
  const lists = new LongLists(clock);
  const whole = async (after = "") => {
    for (;;) {
      const found = await lists.page(list, { ...firstPage, after });
      if (found.page.readCount === undefined) return found;
    }
  };
  return { clock, state, list, lists, whole };
}

async function turns(count: number): Promise<void> {
  for (let at = 0; at < count; at++) await setImmediate();
}

test("a long list reports its progress, and one scan serves only the pages nearby", async () => {
  const { state, list, lists, whole } = bedOf(12_800, 50);
  expect(await lists.page(list, firstPage)).toMatchObject({ rows: [], page: { readCount: expect.any(Number) as number } });
  let found = await whole();
  for (let count = 0; count < 20; count++) found = await whole(found.page.next);
  expect([found.rows[0], found.page.matchCount, found.page.ageMs, state.scanCount]).toEqual([500, 12_800, 2_500, 1]);
  expect([(await whole(found.page.next)).rows[0], state.scanCount]).toEqual([525, 2]);
});

test("an open page keeps its rows while its list is read again", async () => {
  const { clock, state, list, lists, whole } = bedOf(12_800, 50);
  await whole();
  state.rows = [...state.rows, -1];
  clock.advance(50_000);
  expect((await lists.page(list, firstPage)).rows[0]).toBe(0);
  await turns(60);
  expect([(await lists.page(list, firstPage)).rows[0], state.scanCount]).toEqual([-1, 2]);
});

test("a visitor gets a new row without waiting for the next scan, and two clicks cost one", async () => {
  const { state, list, lists, whole } = bedOf(12_800, 50);
  await whole();
  state.rows = [...state.rows, -1];
  expect((await whole()).rows[0]).toBe(0);
  for (let count = 0; count < 2; count++) await lists.page(list, { ...firstPage, readsAgain: true });
  expect([(await whole()).rows[0], state.scanCount]).toEqual([-1, 2]);
});

test("a short list shows each change, and a failure is reported once", async () => {
  const { state, list, lists, whole } = bedOf(100, 50);
  await whole();
  const batches = (): never => {
    throw new CfsError("UNREACHABLE", "the shard is dark");
  };
  await expect(lists.page({ ...list, batches }, firstPage)).rejects.toThrow("dark");
  state.rows = [7];
  expect((await whole()).rows).toEqual([7]);
});

test("a scan reads one batch in a turn, and ends when nobody asks", async () => {
  const { state, list, lists } = bedOf(12_800, 500);
  await lists.page(list, firstPage);
  await turns(1);
  expect(state.batchCount).toBeLessThan(5);
  await turns(60);
  expect(state.batchCount).toBe(11);
});

test("a tenant shares no rows, and takes no place of others", async () => {
  const { state, list, lists } = bedOf(600, 0);
  const ask = (tenantId: string | null, search: string) => lists.page({ ...list, tenantId }, { ...firstPage, search });
  const pages = await Promise.all([...["1", "2", "3", "4", "1"].map((search) => ask("a", search)), ask("b", "1"), ask(null, "1")]);
  expect([pages.map(({ rows }) => rows[0]), state.scanCount]).toEqual([[1, 2, 3, undefined, 1, 1, 1], 5]);
});
