/**
 * Reads and changes the records of a back end.
 *
 * Invariant: a record names an image before the image exists, and until it is gone. So a crash
 * never leaves space that nobody can free.
 */
import { CfsError, pause } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import type { Backend } from "./backend.ts";
import { checkName, recordFormat, recordLimits, writerClaim } from "./volume-record.ts";
import type { Attachment, Change, VolumeRecord } from "./volume-record.ts";

export interface VolumeParts {
  readonly backend: Backend;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

/** A client that has just closed its connection can seem connected for so long. */
const leavingMs = 2_000;
const leavingPollMs = 10;
const volumesPerStep = 64;

export class Catalog {
  readonly parts: VolumeParts;
  /** These are notified of each change that this process makes. Null: the volume is gone. */
  readonly listeners: Set<(name: string, record: VolumeRecord | null) => void> = new Set();

  constructor(parts: VolumeParts) {
    this.parts = parts;
  }

  now(): string {
    return new Date(this.parts.clock.wallTime().sec * 1000).toISOString().replace(".000", "");
  }

  async find(name: string): Promise<VolumeRecord | null> {
    const record = await this.parts.backend.load(checkName(name, "volume"));
    if (record === null || record.format === recordFormat) return record;
    throw new CfsError("NOT_SUPPORTED", `volume ${name} has format ${record.format}`, { details: { next: "upgrade cfs on this machine" } });
  }

  async get(name: string): Promise<VolumeRecord> {
    const record = await this.find(name);
    if (record !== null) return record;
    throw new CfsError("NOT_FOUND", `there is no volume ${name} in ${this.parts.backend.location}`, {
      details: { next: "list the volumes: cfs volume list" },
    });
  }

  async all(): Promise<VolumeRecord[]> {
    const names = (await this.parts.backend.names()).sort();
    return (await this.inSteps(names, (name) => this.find(name))).filter((record) => record !== null);
  }

  /** Work on thousands of volumes lets the requests of clients run between its steps. */
  async inSteps<T, R>(items: readonly T[], work: (item: T) => Promise<R>): Promise<R[]> {
    const results: R[] = [];
    for (let at = 0; at < items.length; at += volumesPerStep) {
      if (at > 0) await pause(this.parts.clock, 0);
      results.push(...(await Promise.all(items.slice(at, at + volumesPerStep).map(work))));
    }
    return results;
  }

  /** Runs `work` while nobody else changes the volume. */
  change<T>(name: string, work: (record: VolumeRecord) => Promise<T>): Promise<T> {
    return this.parts.backend.exclusive([name], async () => work(await this.removeGarbage(await this.get(name))));
  }

  async save(old: VolumeRecord, fields: Partial<VolumeRecord>, type?: Change["type"], detail = ""): Promise<VolumeRecord> {
    const version = old.version + 1;
    const history = type === undefined ? old.history : [...old.history, { type, detail, at: this.now(), version }];
    const record = { ...old, ...fields, version, history: history.slice(-recordLimits.history) };
    await this.parts.backend.save(record);
    for (const listener of this.listeners) listener(record.name, record);
    return record;
  }

  async removeGarbage(old: VolumeRecord): Promise<VolumeRecord> {
    if (old.garbage === null) return old;
    // The maker of the image may only be paused. After this new version it cannot use the image.
    const record = await this.save(old, {});
    await this.parts.backend.removeImage(old.garbage);
    return this.save(record, { garbage: null });
  }

  async erase(old: VolumeRecord): Promise<void> {
    const { backend } = this.parts;
    const record = await this.save(old, { phase: "deleting", attachments: [] });
    // A copy that outlived its source would get its extents first, which takes time and quota.
    const images = [...record.snapshots, record].map(({ image }) => image);
    const rank = (image: string): number => Number(image === record.baseImage);
    for (const image of images.sort((one, other) => rank(one) - rank(other))) await backend.removeImage(image);
    await backend.erase(record.name);
    for (const listener of this.listeners) listener(record.name, null);
  }

  /** An attachment by the plain name counts only while its client is connected. */
  async attachments(record: VolumeRecord): Promise<readonly Attachment[]> {
    const isOver = record.attachments[0]?.key === null && !(await this.parts.backend.isClaimed(writerClaim(record)));
    return isOver ? [] : record.attachments;
  }

  /**
   * NBD clients exit without waiting for the gateway. The next command of a script waits instead.
   */
  async staysClaimed(key: string): Promise<boolean> {
    const { backend, clock } = this.parts;
    const endMs = clock.monotonicMs() + leavingMs;
    while (await backend.isClaimed(key)) {
      if (clock.monotonicMs() > endMs) return true;
      await pause(clock, leavingPollMs);
    }
    return false;
  }

  async mustBeUnread(image: string, name: string): Promise<void> {
    if (!(await this.staysClaimed(image))) return;
    throw new CfsError("BUSY", `a client reads ${name}`, { details: { next: "disconnect it first; the log of the gateway names it" } });
  }

  /** As `attachments`, but gives a client that is leaving the time to do so. */
  async lastingAttachments(record: VolumeRecord): Promise<readonly Attachment[]> {
    return record.attachments[0]?.key === null && !(await this.staysClaimed(writerClaim(record))) ? [] : record.attachments;
  }
}

export function inUse({ name, attachments }: VolumeRecord, next = `detach it first: cfs volume detach ${name}`): CfsError {
  const how = attachments[0]?.isReadOnly === true ? "read-only " : "";
  return new CfsError("BUSY", `volume ${name} is attached ${how}to ${attachments.map(({ client }) => client).join(", ")}`, {
    details: { next },
  });
}
