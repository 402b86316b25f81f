/** Limits and usage are stored, so that no restart lifts a quota. */
import { expect, test } from "vitest";
import { Shell } from "../testing/shell.ts";
import type { Quota, QuotaChange } from "./quota-records.ts";

const limit = { hard: 9, soft: 0, overSinceSec: 0 };
const quotaOf = (id: number): Quota => ({ kind: "user", id, bytes: limit, inodes: limit, graceSec: 0 });

function changeAndRestart({ world }: Shell, change: QuotaChange): void {
  world.flush();
  world.must({ type: "changeQuotas", change });
  world.restart();
}

test("each limit stays until it is removed", async () => {
  const shell = new Shell();
  for (const id of [1, 2, 3, 3]) changeAndRestart(shell, { kind: "set", quota: quotaOf(id) });
  for (const id of [2, 2]) changeAndRestart(shell, { kind: "remove", account: { kind: "user", id } });
  const { quotas } = shell.world.server;
  expect([quotas.count, await quotas.list(null, 1), await quotas.list(quotaOf(1), 9)]).toEqual([2, [quotaOf(1)], [quotaOf(3)]]);
});

test("old and new files count once for their owner and their group", async () => {
  const shell = new Shell();
  const old = shell.make("old", "file", 0o666);
  for (const [isLast, isDone] of [
    [false, false],
    [true, true],
    [false, true],
  ] as const) {
    changeAndRestart(shell, { kind: "count", inos: [shell.world.newInode(), old], isLast });
    expect(shell.world.server.quotas.ownerCount).toEqual({ after: old, isDone });
  }
  shell.make("new", "file", 0o666);
  const { quotas } = shell.world.server;
  expect(quotas.takeChanged().map((account) => `${account.kind} ${quotas.usage(account).inodes}`)).toEqual(["user 2", "group 2"]);
  expect(quotas.takeChanged()).toEqual([]);
  shell.set(old, { uid: 5 });
  expect([0, 5].map((id) => quotas.usage({ kind: "user", id }).inodes)).toEqual([1, 1]);
  await shell.world.check();
});

test("a file counts from the moment of the first count, and as long as it is open", () => {
  const shell = new Shell();
  const count = (): number => shell.world.server.quotas.usage({ kind: "user", id: 0 }).inodes;
  shell.world.must({ type: "changeQuotas", change: { kind: "count", inos: [], isLast: false } });
  const ino = shell.make("f", "file", 0o666);
  shell.unlink("f");
  expect(count()).toBe(1);
  shell.world.must({ type: "reap", ino });
  expect(count()).toBe(0);
});
