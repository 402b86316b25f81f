/**
 * Collects what the groups of a node have to say to each peer, and sends it in batches.
 *
 * Appends of one group that wait together become one append. So a follower decodes, stores and
 * answers once, and the news of a commit costs no message of its own. An item is only ever moved
 * behind later ones, which Raft takes for a delay.
 */
import type { Clock } from "@cfs/core";
import type { AppendMessage } from "raft-ts";
import type { GroupId } from "./group-log.ts";
import type { PeerId, PeerItem, Peers } from "./peers.ts";
import { bytesUpTo } from "./skipped-entries.ts";

export interface OutboxParts {
  readonly peers: Peers;
  readonly clock: Pick<Clock, "after">;
  /** Appends with so many bytes of committed entries are about to leave. It may `put` items. */
  readonly onLate?: (group: GroupId, sizeBytes: number) => void;
}

type AppendItem = Extract<PeerItem, { readonly type: "raft" }> & { readonly message: AppendMessage };

interface Batch {
  readonly items: PeerItem[];
  /** The newest one of each group. */
  readonly appends: Map<GroupId, AppendItem>;
  /** Counts joined appends with entries one by one, as Raft does. */
  weight: number;
}

/** Half of the appends that Raft has under way at most, so that waiting does not stop a group. */
const weightMax = 32;
const joinedBytesMax = 256 << 10;

const isAppend = (item: PeerItem): item is AppendItem => item.type === "raft" && item.message.type === "append";

function joined({ message: first }: AppendItem, next: AppendItem): AppendItem | null {
  const { message } = next;
  if (message.term !== first.term || message.to !== first.to || message.prevIndex !== first.prevIndex + first.entries.length) return null;
  const entries = message.entries.length === 0 ? first.entries : first.entries.concat(message.entries);
  if (entries.reduce((sum, { data }) => sum + data.length, 0) > joinedBytesMax) return null;
  return { ...next, message: { ...message, prevIndex: first.prevIndex, prevTerm: first.prevTerm, entries } };
}

export class Outbox {
  readonly #parts: OutboxParts;
  readonly #waitMs: number;
  readonly #batches: Map<PeerId, Batch> = new Map();
  readonly #due: Set<PeerId> = new Set();
  #cancelWait: (() => void) | null = null;

  constructor(parts: OutboxParts, waitMs: number) {
    this.#parts = parts;
    this.#waitMs = waitMs;
  }

  /** With `mayWait` the item leaves with the next one for the peer, or after `waitMs`. */
  put(to: PeerId, item: PeerItem, mayWait = false): void {
    let batch = this.#batches.get(to);
    if (batch === undefined) this.#batches.set(to, (batch = { items: [], appends: new Map(), weight: 0 }));
    this.#add(batch, item);
    if (!mayWait || this.#waitMs === 0 || batch.weight >= weightMax) this.#due.add(to);
    else this.#cancelWait ??= this.#parts.clock.after(this.#waitMs, () => this.endWait());
  }

  #add(batch: Batch, item: PeerItem): void {
    const before = isAppend(item) ? batch.appends.get(item.group) : undefined;
    const both = before !== undefined && isAppend(item) ? joined(before, item) : null;
    if (before !== undefined && both !== null) batch.items.splice(batch.items.lastIndexOf(before), 1);
    if (isAppend(item)) batch.appends.set(item.group, both ?? item);
    if (both === null || both.message.entries !== before?.message.entries) batch.weight++;
    batch.items.push(both ?? item);
  }

  flush(): void {
    if (this.#due.size === 0) return;
    for (const to of this.#due) {
      this.#tellLate(this.#batches.get(to) as Batch);
      this.#parts.peers.send(to, this.#batches.get(to)?.items ?? []);
      this.#batches.delete(to);
      this.#due.delete(to);
    }
  }

  #tellLate({ items, appends }: Batch): void {
    if (appends.size === 0) return;
    let sizes: Map<GroupId, number> | undefined;
    for (const item of items) {
      const sizeBytes = isAppend(item) ? bytesUpTo(item.message.entries, appends.get(item.group)?.message.commit ?? 0) : 0;
      if (sizeBytes > 0) (sizes ??= new Map()).set(item.group, sizeBytes + (sizes.get(item.group) ?? 0));
    }
    sizes?.forEach((sizeBytes, group) => this.#parts.onLate?.(group, sizeBytes));
  }

  /** Sends what waits, and leaves no timer. */
  endWait(): void {
    if (this.#cancelWait === null) return;
    this.#cancelWait();
    this.#cancelWait = null;
    for (const to of this.#batches.keys()) this.#due.add(to);
    this.flush();
  }
}
