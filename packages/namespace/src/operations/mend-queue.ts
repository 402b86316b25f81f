/** Repairs what check-queues.ts has found. No other record can change here. */
import { figureKindOf } from "../figures/figure-state.ts";
import { number8 } from "../format/keys.ts";
import type { KvKey } from "../kv/ordered-kv.ts";
import { loggedParcelsRange } from "../references/logged-parcels.ts";
import { parcelRange, restHeadKey } from "../rests/rest-state.ts";
import type { ContentState } from "../state/state.ts";
import { taskRange, taskSumKey } from "../tier/tier-tasks.ts";

/** Only rules with references have such keys. */
export interface QueueMend {
  readonly kind: "queue";
  readonly key: KvKey;
  /** What a record of sums lacks. */
  readonly deltas: readonly number[];
}

export function mendQueue({ rests, tierTasks, loggedParcels, figures }: ContentState, { key, deltas }: QueueMend): void {
  const isIn = ({ begin, end }: typeof taskRange): boolean => key >= begin && key < end;
  const figure = figureKindOf(key);
  if (key === restHeadKey) rests.mendSums(deltas);
  else if (isIn(parcelRange)) rests.mendEntry(key);
  else if (key === taskSumKey) tierTasks.mendSum(deltas[0] ?? 0);
  else if (isIn(taskRange)) tierTasks.mendTask(key);
  else if (isIn(loggedParcelsRange)) loggedParcels.drop(number8(key, 2));
  else if (figure !== undefined) figures.forget(figure);
}
