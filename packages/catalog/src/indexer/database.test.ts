/** An index in /dev/shm takes a bounded part of the memory. */
import { mkdtempSync, rmSync } from "node:fs";
import { systemClock } from "@cfs/core";
import { expect, onTestFinished, test } from "vitest";
import { Database } from "./database.ts";
import type { DatabaseParts } from "./database.ts";

async function inMemory(more: Partial<DatabaseParts> = {}) {
  const directory = mkdtempSync("/dev/shm/cfs-test-index-");
  const database = await Database.open({ clock: systemClock(), onFatal: expect.fail, ...more }, { directory, memoryBytes: 256 << 20 });
  onTestFinished(() => {
    database.close();
    rmSync(directory, { recursive: true });
  });
  return database;
}

test("a query that spills more than the memory of the index fails", async () => {
  const database = await inMemory();
  const sql = "CREATE TEMP TABLE wide AS SELECT hash(range) AS a, hash(-range) AS b FROM range(50000000)";
  await expect(database.with({}, (connection) => connection.run(sql))).rejects.toThrow(/NO_MEMORY.*failed to offload/);
});

test("the index stops growing while other programs still have space", async () => {
  const database = await inMemory({ space: () => ({ totalBytes: 128 << 20, freeBytes: 60 << 20 }) });
  expect(() => database.mustHaveSpace()).toThrow("leaves 64.0 MiB of its disk free");
});
