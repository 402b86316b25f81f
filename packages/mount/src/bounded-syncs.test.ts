/** For how long a sync waits, and who gets the error of an earlier change. */
import { CfsError, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Vfs } from "@cfs/vfs";
import { expect, test } from "vitest";
import { syncPatienceMs, withBoundedSyncs } from "./bounded-syncs.ts";

function open() {
  const [clock, durable] = [new ManualClock(), Promise.withResolvers<void>()];
  const state = { progress: 0, awayMs: 0, errors: [new CfsError("NO_SPACE", "full")] };
  const syncAll = async (isUnheard = false): Promise<void> => {
    await durable.promise;
    const error = isUnheard ? undefined : state.errors.pop();
    if (error !== undefined) throw error;
  };
  const parts = {
    clock,
    logger: silentLogger,
    writeBack: () => Promise.resolve(),
    progress: () => state.progress,
    awayMs: () => state.awayMs,
  };
  const vfs = withBoundedSyncs({ ...parts, vfs: { syncAll } as Vfs });
  const sync = (isUnheard?: boolean): { outcome: string } => {
    const call = { outcome: "waits" };
    Promise.resolve(vfs.syncAll(isUnheard)).then(
      () => (call.outcome = "done"),
      (reason: unknown) => (call.outcome = CfsError.from(reason).code),
    );
    return call;
  };
  return { clock, state, sync, makeDurable: durable.resolve };
}

test("a sync waits while the servers make progress, and no longer", async () => {
  const { clock, state, sync } = open();
  const call = sync();
  for (; state.progress < 2; state.progress++) await clock.run(syncPatienceMs - 1_000);
  expect(call.outcome).toBe("waits");
  await clock.run(syncPatienceMs + 1_000);
  expect(call.outcome).toBe("IO");
});

test("neither a sync that has given up nor an unmount takes the error of an earlier change", async () => {
  const { clock, state, sync, makeDurable } = open();
  state.awayMs = syncPatienceMs + 1;
  const abandoned = sync();
  await clock.run(1_000);
  makeDurable();
  const calls = [abandoned, sync(true), sync()];
  await clock.run(1_000);
  expect(calls.map(({ outcome }) => outcome)).toEqual(["IO", "done", "NO_SPACE"]);
});
