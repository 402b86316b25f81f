import type { ClientId, InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import type { LockAction } from "../format/lease-format.ts";
import { answerLock } from "../server/lock-requests.ts";
import { Sharing } from "../server/sharing.ts";
import { Deadlocks } from "./deadlocks.ts";

/** Three nodes with one file each. Owner N has the lock of node N. */
function cluster() {
  const [clock, tables] = [new ManualClock(), [0, 1, 2].map(() => new Sharing())];
  const bed = { clock, callCount: 0, refused: [] as number[], ask };
  const nodes: Deadlocks[] = tables.map(({ lockWaits: waits }, self) => {
    return new Deadlocks({
      team: { self, coordinator: 0, isOver: false },
      callsOf: (node) => (bed.callCount++, nodes[node].calls),
      waits,
      clock,
    });
  });
  function ask(owner: number, action: LockAction, node: number): void {
    const lock = { action, kind: "range", ino: 7 as InodeNumber, type: "write", begin: 0n, end: 0n, owner: "", pid: 0 } as const;
    answerLock(
      { sharing: tables[node], clock } as never,
      lock,
      `${owner}` as ClientId,
      ({ errno }) => errno !== 0 && bed.refused.push(owner),
    );
  }
  for (const [at, node] of nodes.entries()) {
    node.start();
    ask(at, "wait", at);
  }
  return bed;
}

test("a circle that closes on all nodes at once has one victim", async () => {
  const { ask, clock, refused } = cluster();
  for (const owner of [0, 1, 2]) ask(owner, "wait", (owner + 1) % 3);
  await clock.run(5_000);
  expect(refused).toHaveLength(1);
});

test("an old report makes no circle", async () => {
  const { ask, clock, refused } = cluster();
  ask(1, "wait", 2);
  await clock.run(1_000);
  ask(2, "unlock", 2);
  ask(2, "wait", 1);
  await clock.run(5_000);
  expect(refused).toEqual([]);
});

test("a short wait costs no call, and a long one costs one", async () => {
  const bed = cluster();
  bed.ask(1, "wait", 2);
  await bed.clock.run(100);
  bed.ask(2, "unlock", 2);
  await bed.clock.run(5_000);
  expect(bed.callCount).toBe(0);
  bed.ask(0, "wait", 2);
  await bed.clock.run(5_000);
  expect(bed.callCount).toBe(1);
});
