/**
 * One commit takes the pool from one consistent state to the next:
 *
 * 1. It syncs the intent logs, and writes the bytes that overwrite nothing.
 * 2. It writes the parity into free slots.
 * 3. It overwrites old blocks, and syncs data and parity.
 * 4. It appends its records to the content files and syncs them. From here on the new state counts.
 * 5. It updates names on the drives, and removes the bodies that no parity depends on.
 *
 * Invariant: until step 4 the old parity is untouched, and each drive can restore its own old
 * blocks. So there is no write hole.
 */
import { constants } from "node:os";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Drive } from "../drives/drive.ts";
import { encodeStamp, sectorBytes } from "../drives/label.ts";
import { refusal } from "../refusal.ts";
import type { Store } from "../store.ts";
import { DataWriter } from "./data-writer.ts";
import { ParityWriter } from "./parity-writer.ts";
import type { Move } from "./repack.ts";
import { StripePlan } from "./stripe-plan.ts";

export interface CommitWork {
  readonly written: readonly Body[];
  /** Stripes whose parity is stale or damaged. */
  readonly reencoded: readonly number[];
  readonly dead: readonly Body[];
  /** The pieces of a repack. The commit owns their buffers. */
  readonly moves: readonly Move[];
  /** The commit may go on although more drives are offline than parity covers. */
  readonly isForced: boolean;
}

/** The names of a dead body can be recognized only while it exists. */
export function mayRemove(drive: Drive): boolean {
  return drive.isOnline && !drive.record.mustCheckNames;
}

export class Commit {
  readonly #store: Store;
  readonly #work: CommitWork;
  readonly #sizes = new Map<Drive, Map<Body, number>>();
  readonly #names = new Map<Drive, FileBatch>();
  readonly #pendingBytes = new Map<Drive, number>();
  readonly #save: (seq: number) => Promise<void>;
  /** Bodies that become absent in this commit do not count: they get stripes of their own. */
  #needsReturn: boolean;
  readonly #offlineCount: number;
  /** A drive that is online has missed something. */
  hasFailures = false;

  /** Freezes the state without waiting. Later changes belong to the next commit. */
  constructor(store: Store, work: CommitWork) {
    this.#store = store;
    this.#work = work;
    this.#needsReturn = store.drives.needReturn;
    this.#offlineCount = store.drives.offlineCount;
    for (const body of work.written) {
      const drive = store.drives.of(body);
      this.#sizes.set(drive, (this.#sizes.get(drive) ?? new Map<Body, number>()).set(body, body.sizeBytes));
      [body.frozen, body.dirty] = [body.dirty, null];
    }
    store.mirror.changedAttributes();
    for (const drive of store.drives.all) {
      this.#names.set(drive, drive.names);
      this.#pendingBytes.set(drive, drive.pendingBytes);
      drive.names = new FileBatch();
    }
    this.#save = store.content.begin();
  }

  async run(): Promise<void> {
    const { catalog, drives, space } = this.#store;
    const writers = [...this.#sizes].map(([drive, sizes]) => new DataWriter(this.#store, drive, sizes));
    const parity = new ParityWriter(this.#store);
    if (writers.length > 0) this.#mustBeRecoverable(parity);
    await Promise.all(writers.map((writer) => writer.writeNew()));
    if (writers.some(({ hasFailures }) => hasFailures)) await drives.checkLabels();
    const plan = this.#plan();
    await parity.write(plan.drafts.values());
    await Promise.all([parity.sync(), ...writers.map((writer) => writer.overwriteAndSync())]);
    this.hasFailures = parity.failed.size > 0 || writers.some(({ hasFailures }) => hasFailures);
    if (this.hasFailures) await drives.checkLabels();
    if (writers.length + this.#work.dead.length + this.#work.moves.length > 0 || this.hasFailures) this.#mustBeRecoverable(parity);
    this.#apply(parity);
    await this.#save(catalog.seq + 1);
    this.#releaseBlocks();
    const touched = await this.#updateDrives();
    if (plan.drafts.size > 0) await space.allocateSpareSlots();
    await space.measure(drives.online.filter((drive) => drive.contentBytes > 0 || touched.includes(drive)));
    for (const [drive, bytes] of this.#pendingBytes) drive.pendingBytes -= bytes;
  }

  #plan(): StripePlan {
    const { catalog, config, space, drives } = this.#store;
    const plan = new StripePlan(catalog.stripes, config.blockBytes, space.commitBlocks);
    for (const body of this.#work.dead) {
      for (const block of body.stripes.indexes(body.stripes.begin())) {
        if (plan.drafts.size >= space.commitBlocks && !plan.drafts.has(body.stripes.get(block) as number)) break;
        plan.remove(body, block);
      }
    }
    for (const index of this.#work.reencoded) plan.draft(index).mustReencode = true;
    for (const body of this.#work.written) for (const block of body.frozen?.keys() ?? []) plan.remove(body, block);
    const moves = this.#work.moves
      .map((move) => ({ ...move, body: catalog.stripes.bodyOf(move.piece) }))
      .filter(({ body, piece }) => body.frozen?.has(piece.block) !== true);
    for (const { body, piece } of moves) plan.remove(body, piece.block);
    plan.endRemovals();
    for (const { index, body, piece, bytes } of moves) plan.addTo(index, body, piece.block, bytes, piece.lengthBytes);
    for (const body of this.#work.written) {
      const isApart = body.isAbsent && drives.of(body).isOnline;
      for (const [block, dirty] of body.frozen ?? []) if (dirty.lengthBytes > 0) plan.add(body, block, dirty, isApart);
    }
    return plan;
  }

  /** If a cable takes many drives away, the old state stays, which is complete when they return. */
  #mustBeRecoverable({ failed }: ParityWriter): void {
    const { drives } = this.#store;
    if (drives.offlineCount > this.#offlineCount) this.#needsReturn = drives.needReturn;
    const out = drives.all.filter((drive) => !drive.isOnline || failed.has(drive));
    const needsParity = this.#work.written.some((body) => !drives.have(body));
    const isTooMany = this.#work.isForced
      ? out.length > drives.parity.length && needsParity
      : out.length > drives.parity.length || this.#needsReturn;
    if (!isTooMany && !(needsParity && drives.parity.every((drive) => out.includes(drive)))) return;
    const names = out.map(({ record }) => record.name).join(", ");
    throw refusal("IO", `too many drives failed during a write: ${names}`, "connect them, then unmount and mount the pool");
  }

  #apply(parity: ParityWriter): void {
    const { catalog, drives, buffers } = this.#store;
    catalog.stripes.replace(parity.stripes);
    for (const { bytes } of this.#work.moves) buffers.give(bytes);
    for (const sizes of this.#sizes.values()) {
      for (const [body, sizeBytes] of sizes) {
        body.isNew = false;
        body.storedBytes = sizeBytes;
        catalog.setAbsent(body, !drives.have(body));
      }
    }
  }

  /** The redo log can need them until the commit is saved. */
  #releaseBlocks(): void {
    for (const body of this.#work.written) {
      for (const { bytes } of body.frozen?.values() ?? []) this.#store.buffers.give(bytes);
      body.frozen = null;
    }
  }

  /** Returns the drives that this commit has used. */
  async #updateDrives(): Promise<Drive[]> {
    const { catalog, drives } = this.#store;
    const removed = this.#work.dead.filter((body) => body.stripes.count === 0 && mayRemove(drives.of(body)));
    for (const body of removed) this.#names.get(drives.of(body))?.remove(drives.of(body).root, body.path);
    // Otherwise a power cut could bring back a file of which the catalog knows nothing.
    for (const [path, drive] of new Map(removed.map((body) => [`${drives.of(body).root}/${body.directory}`, drives.of(body)])))
      this.#names.get(drive)?.sync(path);
    const touched = [...this.#names].filter(
      ([drive, batch]) => drive.isOnline && (batch.resultCount > 0 || drive.record.role === "parity" || this.#sizes.has(drive)),
    );
    const stamp = encodeStamp(catalog.seq);
    await Promise.all(
      touched.map(async ([drive, batch]) => {
        batch.write(drive.labelPath, sectorBytes, stamp);
        const results = await batch.run();
        // Other failures concern single names or attributes. A scrub reports and repairs those.
        for (const errno of [constants.errno.EIO, constants.errno.EROFS]) if (results.includes(-errno)) drives.writeFailed(drive, -errno);
      }),
    );
    for (const body of removed) if (drives.of(body).isOnline) catalog.removeBody(body);
    return touched.map(([drive]) => drive);
  }
}
