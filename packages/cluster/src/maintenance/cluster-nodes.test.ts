/** The removal of a drained node, on real tables. */
import { Serial, silentLogger, systemClock } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import { expect, test, vi } from "vitest";
import { NodeBook } from "../node-book.ts";
import { ClusterNodes } from "./cluster-nodes.ts";

test("a removal waits for the reports of the leaders, and its repetition finishes it", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { shards, table } = bed.engine;
  const book = new NodeBook(shards.first);
  await book.enter({ id: "c".repeat(32), address: "127.0.0.1:1", labels: [], driveIds: [] });
  const { number } = await book.enter({ id: "a".repeat(32), address: "127.0.0.1:2", labels: [], driveIds: [] });
  vi.spyOn(table, "follow").mockResolvedValue();
  await book.enterDrive("b".repeat(32), number);
  await book.setNodeState(number, "draining");
  let looks = 0;
  const keeper = { dutiesOf: () => ({ votes: 0, holdsPayloads: ++looks < 3 }) };
  const overview = { current: () => null, census: { loadOf: () => ({ bytes: 0 }) }, isEmpty: () => true };
  const parts = { engine: { shards, table, overview }, keeper, book, isUp: () => true, revoke: () => null, turns: new Serial() };
  const nodes = new ClusterNodes({ ...parts, clock: systemClock(), logger: silentLogger } as never);

  const commit = shards.first.commit.bind(shards.first);
  vi.spyOn(shards.first, "commit").mockImplementationOnce(commit).mockRejectedValueOnce(new Error("the roster has ended"));
  await expect(nodes.remove(number, false)).rejects.toThrow("the roster has ended");
  await nodes.remove(number, false);
  expect(table.records.at(-1)).toMatchObject({ node: number, state: "removed" });
});
