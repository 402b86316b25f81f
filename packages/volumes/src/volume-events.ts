/**
 * Reports the changes of all volumes, also those that other processes make.
 *
 * Each record has its last changes. This process reports its own at once, and reads the records
 * once a second for the others.
 */
import { Periodic } from "@cfs/core";
import type { Catalog } from "./catalog.ts";
import { identityOf } from "./volume-record.ts";
import type { Change, VolumeRecord } from "./volume-record.ts";

export interface VolumeEvent extends Change {
  readonly volume: string;
}

export class VolumeEvents {
  readonly listeners: Set<(event: VolumeEvent) => void> = new Set();
  readonly #catalog: Catalog;
  readonly #seen = new Map<string, { readonly identity: string; readonly version: number }>();
  /** This process changed these while it read the records. So what it read can be old. */
  readonly #overtaken = new Set<string>();
  readonly #poll: Periodic;

  private constructor(catalog: Catalog) {
    this.#catalog = catalog;
    this.#poll = new Periodic(catalog.parts, { intervalMs: 1_000, failure: "the volumes were not read for events" }, () => this.#readAll());
    catalog.listeners.add((name, record) => {
      this.#overtaken.add(name);
      this.#compare(name, record);
    });
  }

  static async open(catalog: Catalog): Promise<VolumeEvents> {
    const events = new VolumeEvents(catalog);
    await events.#readAll();
    events.#poll.start();
    return events;
  }

  close(): Promise<void> {
    return this.#poll.close();
  }

  async #readAll(): Promise<void> {
    this.#overtaken.clear();
    const records = new Map((await this.#catalog.all()).map((record) => [record.name, record]));
    for (const name of new Set([...this.#seen.keys(), ...records.keys()])) {
      if (!this.#overtaken.has(name)) this.#compare(name, records.get(name) ?? null);
    }
  }

  #compare(volume: string, record: VolumeRecord | null): void {
    const old = this.#seen.get(volume);
    if (old !== undefined && (record === null || old.identity !== identityOf(record))) {
      this.#seen.delete(volume);
      this.#report({ volume, type: "deleted", detail: "", at: this.#catalog.now(), version: old.version + 1 });
    }
    const seenVersion = this.#seen.get(volume)?.version ?? 0;
    if (record === null || record.version <= seenVersion) return;
    this.#seen.set(volume, { identity: identityOf(record), version: record.version });
    for (const change of record.history) if (change.version > seenVersion) this.#report({ volume, ...change });
  }

  #report(event: VolumeEvent): void {
    for (const listener of this.listeners) listener(event);
  }
}
