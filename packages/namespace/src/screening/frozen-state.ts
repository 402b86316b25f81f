/**
 * Keeps the records of a shard readable as they were at one entry of its log, for as long as a
 * screening needs them (docs/adr/0110-fsck-in-one-pass.md). Each batch saves the old values of what
 * it changes. They are part of the state, so they outlive a restart and move with the shard.
 *
 * Invariant: while the shard is frozen, an old value exists exactly where the stored record differs
 * from the frozen one. That does not depend on where batches end, so all replicas agree.
 */
import { oldBytesKey, oldValueKey, screeningKey } from "../format/keys.ts";
import type { KvKey, KvReader, KvWrite, OrderedKv } from "../kv/ordered-kv.ts";
import { done, fail } from "../outcome.ts";
import { decodeOrNull } from "../references/reference-format.ts";
import { rulesWithScreening } from "../rules-version.ts";
import { scanMerged } from "../state/kv-scan.ts";
import type { ScanWindows } from "../state/kv-scan.ts";
import type { Outcome, State } from "../state/state.ts";
import { frozenView } from "./frozen-view.ts";
import { decodeOldValue, encodeOldValue, headCodec, oldBytesCodec } from "./screening-format.ts";
import type { ChangeScreening, ScreeningHead } from "./screening-format.ts";

export interface FrozenStateParts {
  readonly store: OrderedKv;
  readonly windows: ScanWindows;
  /** Returns all dirty records, which are clean afterwards. */
  readonly drain: () => KvWrite[];
}

/** No check reads the feed, the audit log, or the records of trust and of the comparison. */
const unreadLetters = "WVKd";

function isSame(one: Uint8Array | null, other: Uint8Array | null): boolean {
  return one === null || other === null ? one === other : Buffer.compare(one, other) === 0;
}

export class FrozenState {
  /** The store with the held writes. All caches read through it. */
  readonly kv: OrderedKv;
  readonly #parts: FrozenStateParts;
  /**
   * A batch must not mix changes from both sides of a freeze or a thaw, but only the driver may
   * write one. So those commands move the dirty records here.
   */
  readonly #held = new Map<KvKey, KvWrite>();
  #head: ScreeningHead | null | undefined;

  constructor(parts: FrozenStateParts) {
    const { store, windows } = (this.#parts = parts);
    const held = this.#held;
    const dirtyBetween = (begin: KvKey, end: KvKey): KvWrite[] => [...held.values()].filter(({ key }) => key >= begin && key < end);
    this.kv = {
      get: (key) => (held.size > 0 && held.has(key) ? (held.get(key) as KvWrite).value : store.get(key)),
      scan: (range) =>
        held.size === 0
          ? store.scan(range)
          : scanMerged({ kv: store, windows, dirtyBetween, isOnce: range.isOnce }, range.begin, range.end, range.limit),
      getMany: (keys) => (held.size > 0 ? null : (store.getMany?.(keys) ?? null)),
      coldReads: () => store.coldReads?.() ?? null,
      write: (batch) => store.write(batch),
      flush: (options) => store.flush(options),
      close: () => store.close(),
    };
  }

  get dirtyCount(): number {
    return this.#held.size;
  }

  /** Null without a screening. */
  get head(): ScreeningHead | null {
    if (this.#head === undefined) this.#head = decodeOrNull(headCodec, this.kv.get(screeningKey));
    return this.#head;
  }

  /** The size of the old values since the freeze. Null when all of them are deleted. */
  get oldBytes(): number | null {
    const bytes = this.kv.get(oldBytesKey);
    return bytes && (decodeOrNull(oldBytesCodec, bytes) ?? 0);
  }

  isFrozenFor(id: number): boolean {
    return this.head?.id === id && this.head.isFrozen;
  }

  /** It is right only while `isFrozenFor` is true. */
  view(id: number): KvReader {
    return frozenView({ kv: this.kv, windows: this.#parts.windows }, id);
  }

  /** The next batch for the store. */
  takeBatch(): KvWrite[] {
    const dirty = this.#drain();
    if (this.#held.size === 0) return dirty;
    for (const write of dirty) this.#held.set(write.key, write);
    const batch = [...this.#held.values()];
    this.#held.clear();
    return batch;
  }

  #drain(): KvWrite[] {
    const [batch, { head }] = [this.#parts.drain(), this];
    if (head?.isFrozen !== true) return batch;
    let addedBytes = 0;
    for (const [key, value] of new Map(batch.map((write) => [write.key, write.value]))) {
      if (unreadLetters.includes(key.charAt(0))) continue;
      const oldKey = oldValueKey(head.id, key);
      const saved = this.kv.get(oldKey);
      const frozen = saved === null ? this.kv.get(key) : decodeOldValue(saved);
      if (isSame(frozen, value) === (saved === null)) continue;
      batch.push({ key: oldKey, value: saved === null ? encodeOldValue(frozen) : null });
      addedBytes += (saved === null ? 1 : -1) * (oldKey.length + (frozen?.length ?? 0));
    }
    if (addedBytes !== 0) batch.push({ key: oldBytesKey, value: oldBytesCodec.encode(Math.max(0, (this.oldBytes ?? 0) + addedBytes)) });
    return batch;
  }

  #hold(writes: readonly KvWrite[]): void {
    this.#parts.windows.note(writes);
    for (const write of writes) this.#held.set(write.key, write);
  }

  #setHead(head: ScreeningHead | null): void {
    if (head?.id !== this.head?.id || head?.isFrozen !== this.head?.isFrozen) this.#hold(this.#drain());
    this.#head = head && { ...head, progress: new Uint8Array(head.progress) };
    this.#hold([{ key: screeningKey, value: head && headCodec.encode(head) }]);
  }

  /** A late or repeated command changes nothing that a newer screening relies on. */
  change(change: ChangeScreening["change"]): void {
    const { head } = this;
    switch (change.kind) {
      case "begin":
        if (head?.id === change.id) return;
        this.#setHead({ id: change.id, isFrozen: true, progress: change.progress });
        return this.#hold([{ key: oldBytesKey, value: oldBytesCodec.encode(0) }]);
      case "note":
        if (head?.id !== change.id || (change.isFrozen && !head.isFrozen)) return;
        return this.#setHead({ id: head.id, isFrozen: change.isFrozen, progress: change.progress });
      case "end":
        return head?.id === change.id ? this.#setHead(null) : undefined;
      case "drop": {
        if (head !== null && (head.isFrozen || head.id !== change.id)) return;
        const keys = change.keys.length === 0 ? [oldBytesKey] : change.keys.filter((key) => key.startsWith("j"));
        return this.#hold(keys.map((key) => ({ key, value: null })));
      }
    }
  }
}

export function changeScreening({ content }: State, { change }: ChangeScreening): Outcome {
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithScreening) return fail("NOT_SUPPORTED");
  content.frozen.change(change);
  return done;
}
