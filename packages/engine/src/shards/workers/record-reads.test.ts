/** The count of records in a real engine. */
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

test("gets and scanned rows count for their worker, also in a snapshot and beside another worker", async () => {
  await using bed = await EngineBed.start();
  const { workers } = bed.engine;
  const { space } = bed.replicas.machine(1);
  space.write(["\xfe1", "\xfe2", "\xfe3"].map((key) => ({ key, value: new Uint8Array(1) })));
  await using snapshot = await space.snapshot();
  const add = (name: string) => workers.add({ name, task: "reads", intervalMs: 1_000, step: () => "done" });
  const range = { begin: "\xfe", end: "\xff" };
  await Promise.all([
    add("one").run(async () => [await space.scan({ ...range, limit: 10 }), space.get("\xfe1"), space.get("\xfe9")]),
    add("other").run(async () => [await snapshot.scan({ ...range, limit: 2 }), snapshot.get("\xfe1")]),
  ]);
  const before = bed.replicas.reads.total;
  space.get("\xfe1");
  expect(bed.replicas.reads.total).toBe(before + 1);

  const reply = await workers.everywhere();
  expect(reply.workers.slice(-2).map(({ readCount }) => readCount)).toEqual([5, 3]);
  expect(reply.servers.map(({ node, readCount }) => [node, readCount > before])).toEqual([[1, true]]);
});
