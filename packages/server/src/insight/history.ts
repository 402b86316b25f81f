/**
 * The history that one node knows: events, and samples of the used space. It is a set, so the
 * histories of two nodes are joined without a leader (docs/adr/0038-history-beside-the-log.md).
 *
 * Invariants: records never change. Each gets a rising number when it arrives here, so a position
 * says what a reader lacks, whatever the clocks of the servers say.
 */
import type { ClusterEvent, SpaceSample } from "@cfs/api";
import { isEvent } from "./history-format.ts";
import type { HistoryRecord } from "./history-format.ts";

export const eventsMax = 5_000;
export const sampleMs = 600_000;
/** Older samples are thinned out. */
const fineSamples = 288;
const coarseMs = 6 * 3_600_000;
const coarseSamples = 1_464;
/** States that have not ended keep their first event, up to so many. */
const openMax = 2_000;

interface Arrived<Record extends HistoryRecord = HistoryRecord> {
  readonly record: Record;
  readonly number: number;
}

export function stateKey({ kind, subject }: Pick<ClusterEvent, "kind" | "subject">): string {
  return `${kind} ${subject}`;
}

function idOf(record: HistoryRecord): string {
  return isEvent(record) ? `event ${record.id}` : `space ${Math.floor(record.timeMs / sampleMs)}`;
}

function byTime({ record: one }: Arrived, { record: other }: Arrived): number {
  return one.timeMs - other.timeMs || (idOf(one) < idOf(other) ? -1 : 1);
}

export class History {
  /** Tells the positions of this process from those of any other. */
  readonly #run: string;
  /** In the order of arrival. */
  readonly #all = new Map<string, Arrived>();
  #events: readonly Arrived<ClusterEvent>[] = [];
  #samples: readonly Arrived<SpaceSample>[] = [];
  #lastNumber = 0;
  /** The newest event of each state. */
  states: ReadonlyMap<string, ClusterEvent> = new Map();
  onAdded: (records: readonly HistoryRecord[]) => void = () => undefined;

  constructor(run: string) {
    this.#run = run;
  }

  get position(): string {
    return `${this.#run}:${this.#lastNumber}`;
  }

  /** The oldest first. */
  get samples(): SpaceSample[] {
    return this.#samples.map(({ record }) => record);
  }

  add(records: readonly HistoryRecord[]): void {
    const before = this.#lastNumber;
    for (const record of records) if (!this.#all.has(idOf(record))) this.#all.set(idOf(record), { record, number: ++this.#lastNumber });
    if (this.#lastNumber === before) return;
    this.#trim();
    const added = [...this.#all.values()].filter(({ number }) => number > before);
    if (added.length > 0) this.onAdded(added.map(({ record }) => record));
  }

  #trim(): void {
    const all = [...this.#all.values()].sort(byTime);
    const events = all.filter((one): one is Arrived<ClusterEvent> => isEvent(one.record));
    const samples = all.filter((one): one is Arrived<SpaceSample> => !isEvent(one.record));
    const newest = new Map(events.filter(({ record }) => record.phase !== "moment").map(({ record }) => [stateKey(record), record]));
    const isOpen = ({ record }: Arrived<ClusterEvent>): boolean => record.phase === "begin" && newest.get(stateKey(record)) === record;
    this.#events = [...events.slice(0, -eventsMax).filter(isOpen).slice(-openMax), ...events.slice(-eventsMax)];
    const slotOf = (one: Arrived | undefined): number => Math.floor((one?.record.timeMs ?? -1) / coarseMs);
    const coarse = samples.slice(0, -fineSamples).filter((one, at) => slotOf(one) !== slotOf(samples[at - 1]));
    this.#samples = [...coarse.slice(-coarseSamples), ...samples.slice(-fineSamples)];
    const kept = new Set<Arrived>([...this.#events, ...this.#samples]);
    for (const [id, one] of this.#all) if (!kept.has(one)) this.#all.delete(id);
    this.states = newest;
  }

  /** A position of another process counts as the beginning. */
  #numberOf(position: string): number {
    return position.startsWith(`${this.#run}:`) ? Number(position.slice(this.#run.length + 1)) || 0 : 0;
  }

  /** The next records in the order of their arrival, and the position behind them. */
  page(position: string, countMax: number): { readonly records: HistoryRecord[]; readonly position: string; readonly isLast: boolean } {
    const after = this.#numberOf(position);
    const later = [...this.#all.values()].filter(({ number }) => number > after);
    const page = later.slice(0, countMax);
    const isLast = page.length === later.length;
    return { records: page.map(({ record }) => record), position: isLast ? this.position : `${this.#run}:${page.at(-1)?.number}`, isLast };
  }

  /**
   * What has arrived behind the position, the oldest first. Two coordinators can both have seen a
   * state begin or end. Only the first of such events is given.
   */
  eventsAfter(position: string): ClusterEvent[] {
    const runs: { readonly record: ClusterEvent; number: number }[] = [];
    const lastRuns = new Map<string, (typeof runs)[number]>();
    for (const { record, number } of this.#events) {
      const last = record.phase === "moment" ? undefined : lastRuns.get(stateKey(record));
      if (last?.record.phase === record.phase) last.number = Math.min(last.number, number);
      else {
        const run = { record, number };
        runs.push(run);
        if (record.phase !== "moment") lastRuns.set(stateKey(record), run);
      }
    }
    const after = this.#numberOf(position);
    return runs.filter(({ number }) => number > after).map(({ record }) => record);
  }
}
