/** A snapshot beside mounts that wait for each other's leases. */
import { rootInode } from "@cfs/core";
import { expect, test } from "vitest";

import { WaitBed } from "./wait-bed.ts";

test("a snapshot waits for no mount whose kernel waits for the lease of another one", async () => {
  const bed = await WaitBed.open({ mountCount: 2 });
  const [writer, reader] = bed.kernels;
  await bed.run(() => writer.writeFile("file", Buffer.alloc(1)));
  let flushCount = 0;
  // A kernel drops a page only after the read that has locked it.
  reader.mounted.session.onFlush = async () => {
    await reader.caches.link.pass(20_000);
    await writer.writeFile("file", Buffer.alloc(1, ++flushCount));
    await reader.readFile("file");
  };
  const { sim, servers } = bed.cluster;
  const beginUs = sim.nowUs;
  const made = await bed.run(() =>
    servers.engine.snapshots.create({ name: "s", isScheduled: false }, async () => ({ root: rootInode, path: "/" })),
  );
  expect(made.unflushed).toEqual([]);
  expect(flushCount).toBeGreaterThan(0);
  expect(sim.nowUs - beginUs).toBeLessThan(1e6);
});
