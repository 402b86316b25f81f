/**
 * Keeps the results of long counts (figure-format.ts).
 *
 * Invariant: nothing is freed on their word. A damaged record counts as missing.
 */
import type { KvKey, OrderedKv } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { lenientKind } from "../references/reference-format.ts";
import { rulesWithFigures } from "../rules-version.ts";
import { RecordCache } from "../state/record-cache.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";
import { figureKinds, figuresCodec } from "./figure-format.ts";
import type { ChangeFigures, FigureKind, Figures } from "./figure-format.ts";

export interface FigureStateParts {
  readonly kv: Pick<OrderedKv, "get">;
  readonly state: Pick<ContentState, "superblock">;
}

const figuresKey = (kind: FigureKind): KvKey => `v\x01${String.fromCharCode(figureKinds.indexOf(kind))}`;
const fewRecords = 8;

export const figuresRange: { readonly begin: KvKey; readonly end: KvKey } = { begin: "v\x01", end: "v\x02" };

export function figureKindOf(key: KvKey): FigureKind | undefined {
  return figureKinds.find((kind) => figuresKey(kind) === key);
}

export class FigureState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #state: FigureStateParts["state"];
  readonly #figures: RecordCache<FigureKind, Figures | null>;

  constructor({ kv, state }: FigureStateParts) {
    this.#state = state;
    this.#figures = new RecordCache(kv, lenientKind(figuresKey, figuresCodec), fewRecords);
    this.caches = [this.#figures];
  }

  get areKept(): boolean {
    return (this.#state.superblock()?.rulesVersion ?? 1) >= rulesWithFigures;
  }

  get(kind: FigureKind): Figures | null {
    return this.areKept ? this.#figures.get(kind) : null;
  }

  /** Its worker counts again. */
  forget(kind: FigureKind): void {
    this.#figures.set(kind, null);
  }

  set({ kind, basis, amounts }: ChangeFigures): void {
    this.#figures.set(kind, { basis, amounts });
  }
}

export function changeFigures({ content }: State, command: ChangeFigures): Outcome {
  if (content?.figures.areKept !== true) return fail("NOT_SUPPORTED");
  content.figures.set(command);
  return done;
}
