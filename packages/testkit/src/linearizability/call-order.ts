/**
 * A search for histories with many open operations, which have no answer. The full search
 * (checker.ts) tries each order of each subset of them, so a dozen can be too many.
 *
 * This one tries only orders in which the open operations of each client keep the order of their
 * calls, and it takes one only when no answered operation leads on. An order that it finds proves
 * the history linearizable. If it finds none, that proves nothing.
 */
import type { Model } from "./checker.ts";
import type { Operation } from "./history.ts";

interface Point<State> {
  readonly state: State;
  /** So many answered operations were called, and `pending` of them have not taken effect. */
  readonly calledCount: number;
  readonly pending: readonly number[];
  /** By client: so many of its open operations were taken or left out. */
  readonly passed: readonly number[];
  readonly neededCount: number;
}

export interface CallOrderOptions<Input> {
  readonly turnsMax: number;
  /** Somebody has seen the effect of this open operation, so no order leaves it out. */
  readonly isNeeded: (input: Input) => boolean;
}

/** Takes the operations of one object. */
export function fitsCallOrder<State, Input, Output>(
  model: Model<State, Input, Output>,
  operations: readonly Operation<Input, Output>[],
  { turnsMax, isNeeded }: CallOrderOptions<Input>,
): boolean {
  const sorted = operations.toSorted((one, other) => one.calledAt - other.calledAt);
  const answered = sorted.filter(({ answeredAt }) => answeredAt !== null);
  const open = sorted.filter(({ answeredAt }) => answeredAt === null);
  const chains = [...Map.groupBy(open, ({ client }) => client).values()];

  function* stepsFrom(point: Point<State>): Generator<Point<State>, void> {
    const pending = [...point.pending];
    const firstAnswerAt = (): number => Math.min(...pending.map((number) => answered[number]?.answeredAt ?? Infinity));
    let { calledCount } = point;
    while ((answered[calledCount]?.calledAt ?? Infinity) < firstAnswerAt()) pending.push(calledCount++);
    for (const number of pending) {
      const { input, output } = answered[number] as Operation<Input, Output>;
      const state = model.step(point.state, input, output);
      if (state !== null) yield { ...point, state, calledCount, pending: pending.filter((other) => other !== number) };
    }
    const endAt = firstAnswerAt();
    for (const [client, chain] of chains.entries()) {
      for (let at = point.passed[client] ?? 0; (chain[at]?.calledAt ?? Infinity) < endAt; at++) {
        const { input, output } = chain[at] as Operation<Input, Output>;
        const [state, neededCount] = [model.step(point.state, input, output), point.neededCount + Number(isNeeded(input))];
        if (state !== null) yield { state, calledCount, pending, passed: point.passed.with(client, at + 1), neededCount };
        if (neededCount > point.neededCount) break;
      }
    }
  }

  const reached = new Map<string, (readonly number[])[]>();
  // By the open operations that they have passed. Those with the fewest go first.
  const waiting = Array.from({ length: open.length + 1 }, (): Point<State>[] => []);
  waiting[0]?.push({ state: model.initial, calledCount: 0, pending: [], passed: chains.map(() => 0), neededCount: 0 });
  let turns = 0;
  for (const points of waiting) {
    for (let point = points.pop(); point !== undefined; point = points.pop()) {
      const { state, calledCount, pending, passed, neededCount } = point;
      if (calledCount === answered.length && pending.length === 0) return true;
      const key = `${calledCount} ${pending.join()} ${neededCount} ${model.keyOf(state)}`;
      const earlier = reached.get(key) ?? [];
      // The same point with more open operations left could do all that this one can.
      if (earlier.some((other) => other.every((count, client) => count <= (passed[client] ?? 0)))) continue;
      reached.set(key, [passed, ...earlier]);
      for (const next of stepsFrom(point)) {
        if (++turns > turnsMax) return false;
        waiting[next.passed.reduce((sum, count) => sum + count, 0)]?.push(next);
      }
    }
  }
  return false;
}
