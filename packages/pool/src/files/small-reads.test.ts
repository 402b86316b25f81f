/** Small reads of verified blocks share batches, and are verified too. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { FileBatch } from "@cfs/native/files";
import { expect, test, vi } from "vitest";
import type { Body } from "../catalog/body.ts";
import type { Item } from "../catalog/tree.ts";
import { poolWith } from "../testing/small-pool.ts";

test("reads that arrive together get their own bytes, from batches of one drive", async () => {
  const contents = [randomBytes(1 << 16), randomBytes(1 << 16)];
  const { catalog, files } = await poolWith(2, 1, 64, contents);
  const read = async (index: number): Promise<void> => {
    const { parts } = await files.reader.read(catalog.tree.at(`${index % 2}`) as Item, index * 1000, 100 + index);
    expect(Buffer.concat(parts)).toEqual(contents[index % 2]?.subarray(index * 1000, index * 1001 + 100));
  };
  await Promise.all([read(0), read(1)]);
  const run = vi.spyOn(FileBatch.prototype, "run");
  await Promise.all(Array.from({ length: 40 }, (_, index) => read(index)));
  await read(40);
  expect(run.mock.contexts.map((batch) => (batch as FileBatch).resultCount)).toEqual([16, 16, 4, 4, 1]);
});

test.for([4096, 100])("a read of %i bytes notices damage that came after its block was verified", async (lengthBytes) => {
  const content = randomBytes(1 << 16);
  const { catalog, drives, files } = await poolWith(2, 1, 64, [content]);
  const item = catalog.tree.at("0") as Item;
  const body = item.body as Body;
  await files.reader.read(item, 0, 10);
  writeFileSync(drives.of(body).pathOf(body), Buffer.from(content).fill(0, 8200, 8210));
  expect(Buffer.concat((await files.reader.read(item, 8192, lengthBytes)).parts)).toEqual(content.subarray(8192, 8192 + lengthBytes));
  expect([...catalog.damaged]).toEqual([body]);
});
