import { expect, test } from "vitest";
import { checkLinearizable } from "../../linearizability/index.ts";
import type { Operation } from "../../linearizability/index.ts";
import { SimRandom } from "../engine/sim-random.ts";
import { judgeMounts } from "./mount-history.ts";
import { mountModel } from "./mount-model.ts";
import type { Input, Output } from "./mount-model.ts";
import { withoutExplained } from "./open-changes.ts";

/** The mix of test/mounts/src/history.py. */
function drawInput(random: SimRandom, isFile: boolean, value: number): Input {
  const [luck, at, name, file] = [random.between(0, 8), random.between(0, 7), random.between(0, 3), 0];
  if (luck < 3) return isFile ? { kind: "append", file, value } : { kind: "create", name, value };
  if (luck === 3) return isFile ? { kind: "put", file, at, value } : { kind: "unlink", name };
  if (luck === 4) return isFile ? { kind: "cut", file, count: name < 2 ? 0 : at } : { kind: "rename", name, to: (name + 1) % 4 };
  if (luck === 5) return isFile ? { kind: "size", file } : { kind: "listed", name };
  return isFile ? { kind: "read", file } : { kind: "lookup", name };
}

/** Mount 1 makes `count` calls after its last sync, and as many while it is cut off. */
function partitioned(seed: number, count: number): Operation<Input, Output>[] {
  const [random, isFile, areRedone] = [new SimRandom(seed), seed % 4 > 0, seed % 3 === 0];
  const operations: Operation<Input, Output>[] = [];
  let now = 0;
  const act = (state: string, client: number, isOpen: boolean, input = drawInput(random, isFile, 1 + now / 10)): string => {
    const outputs = ["done", "exists", "missing", state, state.length, 0, 1, ...Array.from(state, (char) => char.charCodeAt(0))];
    const output = outputs.find((one) => mountModel.step(state, input, one) !== null) ?? null;
    now += 10;
    const [calledAt, answeredAt] = [now - 2 * random.between(0, 7), now + 2 * random.between(0, 7) + 1];
    if (!isOpen) operations.push({ client, input, output, calledAt, answeredAt });
    else if (!["read", "size", "lookup", "listed"].includes(input.kind))
      operations.push({ client, input, output, calledAt: now - 8, answeredAt: null });
    return mountModel.step(state, input, output) ?? state;
  };
  let state = "";
  for (let step = 0; step < 2 * count; step++) state = act(act(state, 0, false), 1, step >= count);
  let cached = state;
  for (let step = 0; step < count; step++) cached = act(cached, 1, true);
  if (areRedone) state = cached;
  else for (let step = 0; step < 4 * count; step++) state = act(state, 0, false);
  for (const name of [0, 1, 2, 3]) act(state, 0, false, isFile ? { kind: "read", file: 0 } : { kind: "lookup", name });
  return operations;
}

test("dozens of open changes are decided, where the full search gives up", () => {
  expect(checkLinearizable(mountModel, partitioned(1, 30), { turnsMax: 100_000 }).kind).toBe("unknown");
  for (let seed = 1; seed <= 40; seed++) expect(() => judgeMounts(partitioned(seed, 30), 100_000), `seed ${seed}`).not.toThrow();
});

test("no history is explained that the full search refuses", () => {
  let refusedCount = 0;
  for (let seed = 1; seed <= 600; seed++) {
    const sound = partitioned(seed, 3);
    // One operation moves to the end, or to the start.
    const [at, calledAt] = [seed % sound.length, seed % 5 === 0 ? -20 : 1_000];
    const moved = sound.map((one, index) => (index === at ? { ...one, calledAt, answeredAt: one.answeredAt && calledAt + 1 } : one));
    if (checkLinearizable(mountModel, moved).kind !== "violation") continue;
    refusedCount++;
    expect(withoutExplained(moved, 500_000), `seed ${seed}`).toHaveLength(moved.length);
  }
  expect(refusedCount).toBeGreaterThan(200);
});
