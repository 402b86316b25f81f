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
import { changeCountCodec, figureKinds, figuresCodec } from "./figure-format.ts";
import type { ChangeFigures, FigureKind, Figures } from "./figure-format.ts";

export interface FigureStateParts {
  readonly kv: Pick<OrderedKv, "get">;
  readonly state: Pick<ContentState, "superblock">;
}

const heldChangesKey: KvKey = "v\x00";
const figuresKey = (kind: FigureKind): KvKey => `v\x01${String.fromCharCode(figureKinds.indexOf(kind))}`;
const sameKey = (key: KvKey): KvKey => key;
const fewRecords = 8;

export class FigureState {
  readonly caches: readonly Pick<RecordCache<unknown, unknown>, "dirtyCount" | "cleanCount" | "drain">[];
  readonly #state: FigureStateParts["state"];
  readonly #figures: RecordCache<FigureKind, Figures | null>;
  readonly #changes: RecordCache<KvKey, number | null>;

  constructor({ kv, state }: FigureStateParts) {
    this.#state = state;
    this.#figures = new RecordCache(kv, lenientKind(figuresKey, figuresCodec), fewRecords);
    this.#changes = new RecordCache(kv, lenientKind(sameKey, changeCountCodec), fewRecords);
    this.caches = [this.#figures, this.#changes];
  }

  get areKept(): boolean {
    return (this.#state.superblock()?.rulesVersion ?? 1) >= rulesWithFigures;
  }

  get(kind: FigureKind): Figures | null {
    return this.areKept ? this.#figures.get(kind) : null;
  }

  set({ kind, basis, amounts }: ChangeFigures): void {
    this.#figures.set(kind, { basis, amounts });
  }

  /** Changes whenever the data that only snapshots hold may have changed. New files leave it. */
  get heldChangeCount(): number {
    return this.#changes.get(heldChangesKey) ?? 0;
  }

  noteHeldChange(): void {
    if (this.areKept) this.#changes.set(heldChangesKey, (this.heldChangeCount + 1) % Number.MAX_SAFE_INTEGER);
  }
}

export function changeFigures({ content }: State, command: ChangeFigures): Outcome {
  if (content?.figures.areKept !== true) return fail("NOT_SUPPORTED");
  content.figures.set(command);
  return done;
}
