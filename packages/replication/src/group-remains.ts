/**
 * What a journal still has of one group, for a rescue. Unlike a start (group-replay.ts) it accepts
 * gaps, and keeps compacted entries: the state may be older than the log expects, or gone.
 *
 * Invariant: only entries that follow the state without a gap are applied. Those that the replica
 * does not know as committed count too, because a lost leader may have acknowledged them.
 */
import { ungrouped } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { decodeConfiguration, entryKinds } from "raft-ts";
import type { Configuration, Entry, LogPosition, SnapshotMeta } from "raft-ts";
import { decodeEntries } from "./entry-format.ts";
import { decodeEnvelope } from "./envelope-format.ts";
import type { GroupRecord } from "./group-record-format.ts";
import type { NamespaceMachine } from "./namespace-machine.ts";
import { PayloadPlaces } from "./payload-places.ts";
import type { PayloadPlace } from "./payload-places.ts";

export class GroupRemains {
  readonly payloads: PayloadPlaces = new PayloadPlaces();
  snapshot: SnapshotMeta | null = null;
  /** The highest one that the replica has heard of. */
  term = 0;
  readonly #entries = new Map<number, Entry>();
  #lastIndex = 0;
  #change: Entry | null = null;

  take(record: GroupRecord, { fileId, offsetBytes, sizeBytes }: Omit<PayloadPlace, "term">): void {
    if (record.type === "payload") this.payloads.set(record.index, record.term, fileId, offsetBytes, sizeBytes);
    if (record.type === "hardState") this.term = Math.max(this.term, record.hardState.term);
    if (record.type === "removed" || record.type === "installed") this.#cut(0);
    if (record.type === "removed") this.snapshot = null;
    if (record.type === "compacted" || record.type === "installed") this.snapshot = record.meta;
    if (record.type !== "entry" && record.type !== "moved") return;
    const { entry } = record;
    if (record.type === "entry" && entry.index <= this.#lastIndex) this.#cut(entry.index);
    this.#entries.set(entry.index, entry);
    this.#lastIndex = Math.max(this.#lastIndex, entry.index);
  }

  #cut(from: number): void {
    for (const index of this.#entries.keys()) if (index >= from) this.#entries.delete(index);
    this.#lastIndex = from - 1;
  }

  /** Applies what follows the state of the machine, and returns where that ends. */
  replay(machine: NamespaceMachine, indexMax: number = Infinity): LogPosition {
    const { snapshot } = this;
    let index = machine.appliedIndex;
    let term = snapshot?.index === index ? snapshot.term : (this.#entries.get(index)?.term ?? machine.terms.of(index));
    for (let next = this.#entries.get(index + 1); next !== undefined && next.term >= term; next = this.#entries.get(index + 1)) {
      if (next.index > indexMax) break;
      ({ index, term } = next);
      const envelope = next.kind === entryKinds.command ? decodeEnvelope(next.data) : null;
      machine.apply(
        envelope === null ? [] : [{ index, term, command: envelope.command, payloadBytes: envelope.payload?.sizeBytes ?? null }],
        index,
      );
    }
    machine.store();
    for (const entry of this.#entries.values()) {
      if (entry.kind === entryKinds.configuration && entry.index > ((this.#change ?? snapshot)?.index ?? 0)) this.#change = entry;
      if (entry.index <= index) this.#entries.delete(entry.index);
    }
    return { index, term };
  }

  /** How far the replica once was. */
  get lastIndex(): number {
    return Math.max(this.#lastIndex, this.snapshot?.index ?? 0);
  }

  /** After `replay`. */
  get configuration(): Configuration | null {
    return this.#change === null ? (this.snapshot?.configuration ?? null) : decodeConfiguration(this.#change.data);
  }

  /** The commands that `replay` could not reach, in their order. */
  *leftOver(): Generator<LogPosition & { readonly command: Command; readonly payloadOffsetBytes: number }> {
    for (const { index, term, kind, data } of [...this.#entries.values()].sort((one, other) => one.index - other.index))
      if (kind === entryKinds.command)
        for (const { command, payloadOffsetBytes = 0 } of decodeEntries(decodeEnvelope(data).command))
          for (const one of ungrouped(command)) yield { index, term, command: one, payloadOffsetBytes };
  }
}
