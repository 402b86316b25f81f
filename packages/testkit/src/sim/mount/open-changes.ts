/**
 * Explains histories in which many changes may have happened late or never, as those of a mount
 * that was cut off. What it cannot explain is left to the full search, so it changes no verdict.
 */
import { fitsCallOrder } from "../../linearizability/index.ts";
import type { Operation } from "../../linearizability/index.ts";
import { mountModel } from "./mount-model.ts";
import type { Input, Output } from "./mount-model.ts";

type Operations = readonly Operation<Input, Output>[];

/** Leaves out the operations of each object for which it finds an order. */
export function withoutExplained(operations: Operations, turnsMax: number): Operations {
  const objects = [...Map.groupBy(operations, ({ input }) => mountModel.objectOf(input)).values()];
  return objects.filter((own) => own.every(({ answeredAt }) => answeredAt !== null) || !isExplained(own, turnsMax)).flat();
}

function isExplained(operations: Operations, turnsMax: number): boolean {
  const seen = new Set([0]);
  for (const { input, output } of operations) {
    if (input.kind === "lookup" && typeof output === "number") seen.add(output);
    if (input.kind === "read" && typeof output === "string") for (let at = 0; at < output.length; at++) seen.add(output.charCodeAt(at));
  }
  // No answer tells two values apart that nobody saw. As one value, they make far fewer states.
  let unseen: number | undefined;
  const merged = operations.map(({ input, ...rest }) => ({
    ...rest,
    input: "value" in input && !seen.has(input.value) ? { ...input, value: (unseen ??= input.value) } : input,
  }));
  return fitsCallOrder(mountModel, merged, { turnsMax, isNeeded: (input) => "value" in input && seen.has(input.value) });
}
