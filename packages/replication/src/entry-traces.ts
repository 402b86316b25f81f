/**
 * Follows sampled entries through Raft. The leader's span lasts until the entry is applied, and a
 * follower's until it is durable there. The context travels before the append, never in the log.
 */
import { CfsError, currentSpan, endWith, spanning, tracing, withinSpan } from "@cfs/core";
import type { Span } from "@cfs/core";
import type { GroupId, GroupUpdate } from "./group-log.ts";
import type { PeerItem } from "./peers.ts";

interface TracedEntry {
  readonly group: GroupId;
  readonly index: number;
  readonly span: Span;
}

/** An append may be lost or rejected. The oldest span of a follower ends when there are more. */
const openMax = 256;

/** Several entries share one write, and each gets the spans of that write. */
function together(spans: readonly Span[]): Span {
  return {
    context: null,
    child: (...args) => together(spans.flatMap((span) => span.child(...args) ?? [])),
    end: (error) => spans.forEach((span) => span.end(error)),
  };
}

/** Groups count from 1, and shards from 0. */
function shardIn(group: GroupId): number {
  return group - 1;
}

function has(entries: readonly { readonly index: number }[], index: number): boolean {
  return index >= (entries[0]?.index ?? Infinity) && index <= (entries.at(-1)?.index ?? 0);
}

export class EntryTraces {
  readonly #proposed: Set<TracedEntry> = new Set();
  readonly #announced: Set<TracedEntry> = new Set();

  get isEmpty(): boolean {
    return this.#proposed.size === 0;
  }

  proposed(group: GroupId, index: number, bytes: number, applied: Promise<unknown>): void {
    const span = this.#proposed.size < openMax ? (currentSpan()?.child("raft commit", { shard: shardIn(group), bytes }) ?? null) : null;
    if (span !== null) this.#keep({ group, index, span }, applied);
  }

  #keep(entry: TracedEntry, applied: Promise<unknown>): void {
    const forget = (): boolean => this.#proposed.delete(entry);
    this.#proposed.add(entry);
    spanning(entry.span, applied).then(forget, forget);
  }

  /** What a follower must get before this item. */
  before(item: PeerItem): PeerItem[] {
    if (item.type !== "raft" || item.message.type !== "append") return [];
    const { entries } = item.message;
    return [...this.#proposed].flatMap(({ group, index, span }) => {
      const context = group === item.group && has(entries, index) ? span.context : null;
      return context === null ? [] : [{ type: "trace", group, index, context }];
    });
  }

  announced({ group, index, context }: PeerItem & { readonly type: "trace" }): void {
    if ([...this.#announced].some((entry) => entry.group === group && entry.index === index)) return;
    const span = tracing.tracer?.follow(context, "raft append", { shard: shardIn(group) }) ?? null;
    if (span !== null) this.#announced.add({ group, index, span });
    const [oldest] = this.#announced;
    if (oldest === undefined || this.#announced.size <= openMax) return;
    this.#announced.delete(oldest);
    oldest.span.end(new CfsError("AGAIN", "the entry did not come"));
  }

  /** Runs the write of a turn for the sampled entries in it. */
  writing(updates: readonly GroupUpdate[], write: () => Promise<void>): Promise<void> {
    const isWritten = ({ group, index }: TracedEntry): boolean => updates.some((one) => one.group === group && has(one.entries, index));
    const [own, followed] = [[...this.#proposed].filter(isWritten), [...this.#announced].filter(isWritten)];
    const spans = [...own, ...followed].map(({ span }) => span);
    const written = withinSpan(spans.length === 0 ? null : together(spans), write);
    for (const entry of followed) {
      this.#announced.delete(entry);
      endWith(entry.span, written);
    }
    return written;
  }
}
