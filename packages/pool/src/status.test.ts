import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { poolStatus } from "./status.ts";
import { poolWith } from "./testing/small-pool.ts";

test("other work goes on while a status counts many files", async () => {
  const pool = await poolWith(1, 1, 4, []);
  const bodies = Array.from({ length: 20_000 }, () => Object.assign(pool.catalog.newBody(0), { ino: rootInode }));
  setImmediate(() => bodies.slice(-10).forEach((body) => pool.catalog.removeBody(body)));
  const { drives } = await poolStatus(pool, null);
  for (const body of bodies) pool.catalog.removeBody(body);
  expect(drives.find(({ role }) => role === "data")?.files).toBe(19_990);
});
