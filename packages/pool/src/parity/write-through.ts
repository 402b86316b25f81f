/**
 * Shows a write to readers with passthrough, who see only the drive. A commit for each write would
 * cost three syncs and a block of each parity. So bytes that overwrite nothing go to the drive at
 * once, without a sync, and the next commit takes them as usual. Other writes wait for a commit.
 *
 * Invariant: the catalog lists a body as written through before its first such byte, and until a
 * commit has the last one. So a start after a crash knows which files to trim
 * (`trimWrittenThrough`). No parity depends on the bytes that it removes.
 */
import { FileBatch } from "@cfs/native/files";
import type { Body, DirtyBlock } from "../catalog/body.ts";
import type { Drive } from "../drives/drive.ts";
import { firstError } from "../refusal.ts";
import type { Store } from "../store.ts";
import type { Commits } from "./commits.ts";

/** Each change of the list writes the header of the catalog. */
const listedMax = 1024;
/** A body stays on the list for so long after its last write. */
const listedMs = 10_000;

interface Listing {
  usedMs: number;
  isDurable: boolean;
}

export class WriteThrough {
  readonly #store: Store;
  readonly #commits: Commits;
  readonly #listed = new Map<Body, Listing>();

  constructor(store: Store, commits: Commits) {
    this.#store = store;
    this.#commits = commits;
  }

  /** Resolves when the file on the drive has this range, which a write has just changed. */
  async show(body: Body, beginBytes: number, endBytes: number): Promise<void> {
    const listing = this.#list(body);
    if (listing?.isDurable === true && (await this.#commits.exclusive(() => this.#write(body, beginBytes, endBytes)))) return;
    await this.#commits.commit();
    if (listing !== null) listing.isDurable = true;
  }

  #list(body: Body): Listing | null {
    const { drives, clock } = this.#store;
    let listing = this.#listed.get(body);
    if (listing === undefined) {
      if (this.#listed.size >= listedMax || !drives.have(body)) return null;
      listing = { usedMs: 0, isDurable: false };
      this.#listed.set(body, listing);
      const { record } = drives.of(body);
      record.writtenThrough = [...(record.writtenThrough ?? []), body.id];
    }
    listing.usedMs = clock.monotonicMs();
    return listing;
  }

  /** Between two commits. Returns false if only a commit can show the range. */
  async #write(body: Body, beginBytes: number, endBytes: number): Promise<boolean> {
    const { catalog, config, drives, buffers } = this.#store;
    if (this.#listed.get(body)?.isDurable !== true || this.#commits.failure !== null || body.isNew || !drives.have(body)) return false;
    const changed: [block: number, dirty: DirtyBlock][] = [];
    for (let block = Math.floor(beginBytes / config.blockBytes); block * config.blockBytes < endBytes; block++) {
      const dirty = body.dirty?.get(block);
      // A commit has taken it meanwhile.
      if (dirty === undefined) continue;
      if (dirty.sameBytes < (catalog.stripes.pieceOf(body, block)?.lengthBytes ?? 0)) return false;
      changed.push([block, dirty]);
    }
    const batch = new FileBatch();
    const copies: Uint8Array[] = [];
    for (const [block, dirty] of changed) {
      const offsetBytes = block * config.blockBytes;
      const begin = Math.max(beginBytes - offsetBytes, dirty.sameBytes);
      const end = Math.min(endBytes - offsetBytes, dirty.lengthBytes, dirty.changedEndBytes);
      if (begin >= end) continue;
      // Another write may change or replace the buffer of the block meanwhile.
      const copy = buffers.take(end - begin);
      copy.set(dirty.bytes.subarray(begin, end));
      copies.push(copy);
      dirty.shownEndBytes = Math.max(dirty.shownEndBytes, end);
      batch.write(drives.of(body).pathOf(body), offsetBytes + begin, copy.subarray(0, end - begin));
    }
    const results = await batch.run();
    for (const copy of copies) buffers.give(copy);
    // The commit deals with a drive that is full or has failed.
    return firstError(results) === 0;
  }

  /** Between two commits: takes the bodies off the list that have rested for `restedMs`. */
  forgetRested(restedMs: number = listedMs): void {
    const { drives, clock } = this.#store;
    for (const [body, { usedMs }] of this.#listed) {
      // The commit that shortens the list also has the end of a deleted body.
      const isSettled = body.ino === 0 || !this.#commits.isPending(body);
      if (isSettled && clock.monotonicMs() - usedMs >= restedMs) this.#listed.delete(body);
    }
    // A drive that has been offline since a crash still needs its list.
    for (const { record } of drives.data.filter((drive) => drive.isOnline && drive.record.writtenThrough !== undefined)) {
      const ids = [...this.#listed.keys()].filter(({ column }) => column === record.index).map(({ id }) => id);
      if (ids.length > 0) record.writtenThrough = ids;
      else delete record.writtenThrough;
    }
  }
}

/** After a crash: removes from the listed files of a drive all bytes that no commit has taken. */
export async function trimWrittenThrough({ catalog, config }: Store, drive: Drive): Promise<void> {
  for (const id of drive.record.writtenThrough ?? []) {
    const body = catalog.bodies.get(id);
    if (body === undefined || body.isAbsent || body.ino === 0) continue;
    const batch = new FileBatch();
    const path = drive.pathOf(body);
    let atBytes = 0;
    for (const block of body.stripes.indexes()) {
      const offsetBytes = block * config.blockBytes;
      if (atBytes < offsetBytes) batch.punch(path, atBytes, offsetBytes - atBytes);
      atBytes = offsetBytes + (catalog.stripes.pieceOf(body, block)?.lengthBytes ?? 0);
    }
    if (atBytes < body.storedBytes) batch.punch(path, atBytes, body.storedBytes - atBytes);
    batch.resize(path, body.storedBytes);
    batch.sync(path);
    // The holes have lost what fallocate had set aside.
    body.reservedBytes = 0;
    catalog.changedBodies.add(body);
    if (firstError(await batch.run()) < 0) catalog.setAbsent(body, true);
  }
}
