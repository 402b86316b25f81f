import { renameSync } from "node:fs";
import { dirname } from "node:path";
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";
import { connect } from "./jobs/rebuild.ts";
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

test("with more drives out than the parity covers, the advice keeps their disks, and cures the pool", async () => {
  const pool = await poolWith(2, 1, 4, [Buffer.from("zero"), Buffer.from("one")]);
  const base = dirname(pool.config.path);
  const problems = async (): Promise<string> => (await poolStatus(pool, null)).problems.join("\n");
  const unplug = async (name: string): Promise<void> => {
    renameSync(`${base}/${name}`, `${base}/${name}.away`);
    await pool.drives.checkLabels();
  };
  await unplug("d0");
  expect(await problems()).toContain("Connect it or a new disk");
  await unplug("d1");
  const advice = await problems();
  expect(advice).not.toMatch(/new disk|--spread|replace/);
  const named = [...advice.matchAll(/Keep its disk.*cfs pool rebuild (\w+)/g)].map(([, name = ""]) => name);
  expect(named).toEqual(["d0", "d1"]);
  for (const name of named) {
    renameSync(`${base}/${name}.away`, `${base}/${name}`);
    await connect(pool, pool.drives.named(name), null);
  }
  expect(await problems()).not.toMatch(/missing|unreadable/);
});
