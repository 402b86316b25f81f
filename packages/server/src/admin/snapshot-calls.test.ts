/** A call that a roster has interrupted after its last command. */
import { EngineBed } from "@cfs/engine/testing";
import { expect, test } from "vitest";
import { snapshotCalls } from "./snapshot-calls.ts";

test("the same request finds its own work, and another one does not", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const calls = () => snapshotCalls(bed.engine, null as never, { lead: null });
  const [creation, removal, context] = [{ name: "s", path: "/" }, { name: "s" }, { identity: null } as never];
  const made = await calls().snapshotCreate(creation, context);
  expect(await calls().snapshotCreate(creation, context)).toEqual(made);
  await expect(calls().snapshotCreate({ ...creation }, context)).rejects.toMatchObject({ code: "EXISTS" });
  await calls().snapshotDelete(removal, context);
  await expect(calls().snapshotDelete({ ...removal }, context)).rejects.toMatchObject({ code: "NOT_FOUND" });
  await calls().snapshotCreate({ ...creation }, context);
  expect(await calls().snapshotDelete(removal, context)).toEqual({ snapshot: made.snapshot });
  expect(await bed.engine.snapshots.list()).toHaveLength(1);
});
