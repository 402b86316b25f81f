/** What a digest covers, how much one step does, and that no snapshot stays open. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryKv } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { encodeEntry } from "./entry-format.ts";
import { NamespaceMachine } from "./namespace-machine.ts";
import { StateHashes } from "./state-hashes.ts";
import type { HashStep } from "./state-hashes.ts";

async function replica(records: Readonly<Record<string, string>> = {}) {
  const parts = { kv: new MemoryKv(), clock: new ManualClock(), logger: silentLogger, caches: {} };
  const machine = await NamespaceMachine.open(parts, 1, 0);
  machine.space.write(Object.entries(records).map(([key, text]) => ({ key, value: Buffer.from(text) })));
  const hashes = new StateHashes({ ...parts, replicas: { machine: () => machine } });
  const commit = (mark: number): void => {
    const command = encodeEntry({ clientId: null, seq: 0, seqCount: 0, command: { type: "compareReplicas", step: { mark } } });
    const index = machine.appliedIndex + 1;
    machine.apply([{ index, term: 1, command, payloadBytes: null }], index);
  };
  hashes.calls.beginHash(1, 1);
  return { ...parts, machine, hashes, calls: hashes.calls, commit };
}

async function stepsOf(records: Readonly<Record<string, string>>): Promise<HashStep[]> {
  const { calls, commit } = await replica(records);
  commit(1);
  const steps = [await calls.continueHash(1)];
  while (steps.at(-1)?.digest === null) steps.push(await calls.continueHash(1));
  return steps;
}

test("each record counts, and a large state takes many small steps", async () => {
  const many = Object.fromEntries(Array.from({ length: 4_000 }, (_, at) => [`F${1000 + at}`, "x"]));
  const changes = [{}, { F1127: "y" }, { F1128: "y" }, { F4999: "y" }, { L1: "" }, { L: "1" }, { M: "" }, { "\xff": "" }];
  const all = await Promise.all(changes.map((change) => stepsOf({ ...many, ...change })));
  expect(new Set(all.map((steps) => steps.at(-1)?.digest)).size).toBe(changes.length);
  expect(await stepsOf(many)).toEqual(all[0]);
  expect(all[0]).toHaveLength(4);
});

test("a replica that opens an earlier snapshot gives no digest", async () => {
  const { machine, calls, commit } = await replica();
  machine.cut();
  commit(1);
  await expect(calls.continueHash(1)).rejects.toThrow("BUSY");
});

test.each(["before", "after"])("a state that is replaced just %s the mark gives no digest", async (when) => {
  const { machine, calls, commit } = await replica({ F1: "x" });
  const writer = machine.receiveSnapshot(0);
  await writer.finish();
  if (when === "after") commit(1);
  await writer.activate();
  await expect(calls.continueHash(1)).rejects.toThrow("BUSY");
});

test("hashes that nobody ends expire, and their number has a limit", async () => {
  const { kv, clock, hashes, calls, commit } = await replica();
  const snapshot = await kv.snapshot();
  const close = vi.spyOn(snapshot, "close");
  vi.spyOn(kv, "snapshot").mockResolvedValue(snapshot);
  commit(1);
  for (let mark = 2; mark <= 128; mark++) calls.beginHash(mark, 1);
  expect(() => calls.beginHash(129, 1)).toThrow("BUSY");
  const waiting = calls.continueHash(2);
  clock.advance(300_000);
  await expect(waiting).rejects.toThrow("INTERRUPTED");
  await expect(calls.continueHash(1)).rejects.toThrow("INTERRUPTED");
  await hashes.close();
  expect(close).toHaveBeenCalledOnce();
});
