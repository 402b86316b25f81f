/**
 * Writes the absent bodies of a drive again, from parity or from the drive that it replaces.
 *
 * Parity does not change, and no file is locked: a program that writes an absent file moves it.
 * Invariant: the catalog notes progress only after the drive has synced it. So a rebuild can be
 * killed.
 */
import { CfsError, inParallel } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Stripe } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import { syncBodies } from "../parity/data-writer.ts";
import type { Pool } from "../pool.ts";
import { mustSucceed, refusal } from "../refusal.ts";
import { statusOf } from "./check-names.ts";
import { moveAway } from "./drain.ts";
import type { Job } from "./job.ts";

const checkpointBytes = 256 << 20;
const checkpointFiles = 4096;
/** One batch restores the blocks that can hold this much, and opens each file once for them. */
const runBytes = 2 << 20;

export const unrecoverable = "it cannot be recovered, because too many drives are missing or damaged";

/** The part of a body that is written before the next checkpoint. */
interface Part {
  readonly body: Body;
  readonly blocks: readonly number[];
  readonly isLast: boolean;
}

class Restore {
  readonly failures = new Map<Body, CfsError>();
  readonly #pool: Pool;
  readonly #drive: Drive;
  readonly #job: Job;

  constructor(pool: Pool, drive: Drive, job: Job) {
    this.#pool = pool;
    this.#drive = drive;
    this.#job = job;
  }

  async run(bodies: readonly Body[]): Promise<void> {
    const { blockBytes } = this.#pool.config;
    const blocksMax = Math.ceil(checkpointBytes / blockBytes);
    let [parts, bytes] = [[] as Part[], 0];
    for (const body of bodies) {
      for (let isLast = false; !isLast && this.#isWanted(body);) {
        const blocks = body.blocksIn(body.restoredBlocks, Number.POSITIVE_INFINITY, blocksMax);
        isLast = blocks.length < blocksMax;
        parts.push({ body, blocks, isLast });
        bytes += body.usedBytes;
        if (isLast && bytes < checkpointBytes && parts.length < checkpointFiles) continue;
        await this.#write(parts);
        [parts, bytes] = [[], 0];
      }
    }
    await this.#write(parts);
  }

  #isWanted(body: Body): boolean {
    return body.ino !== 0 && !this.failures.has(body);
  }

  #mustGoOn(): void {
    this.#job.advance();
    if (!this.#drive.isOnline) throw refusal("IO", `the drive ${this.#drive.record.name} failed: ${this.#drive.problem}`, "replace it");
  }

  async #step(body: Body, work: () => Promise<void>): Promise<void> {
    this.#mustGoOn();
    try {
      if (this.#isWanted(body)) await work();
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      this.failures.set(body, reason);
    }
  }

  async #write(parts: readonly Part[]): Promise<void> {
    const { catalog, commits, mirror } = this.#pool;
    const files = parts.filter(({ body }) => catalog.tree.find(body.ino)?.inode.kind === "file");
    await inParallel(files, 4, (part) => this.#step(part.body, () => this.#prepare(part)));
    const blocks = files.flatMap(({ body, blocks: own }) => own.map((block) => ({ body, block })));
    const runBlocks = Math.ceil(runBytes / this.#pool.config.blockBytes);
    const runs = Array.from({ length: Math.ceil(blocks.length / runBlocks) }, (_, at) =>
      blocks.slice(at * runBlocks, (at + 1) * runBlocks),
    );
    await inParallel(runs, 8, (run) => this.#blocks(run));
    await commits.exclusive(async () => {
      const written = files.map(({ body }) => body).filter((body) => this.#isWanted(body));
      mustSucceed(Float64Array.of(await syncBodies(this.#drive, written, written)), `${this.#drive.path} cannot be synced`);
      for (const { body, blocks: own, isLast } of parts.filter((part) => this.#isWanted(part.body))) {
        catalog.setAbsent(body, !isLast);
        if (!isLast) body.restoredBlocks = (own.at(-1) as number) + 1;
        else {
          catalog.setDamaged(body, false);
          mirror.show(catalog.tree.item(body.ino));
          this.#job.files++;
        }
      }
    });
    await commits.commit();
  }

  /** An old file is not emptied, because its blocks may be needed. Only the holes are punched. */
  async #prepare({ body, blocks, isLast }: Part): Promise<void> {
    const { config, files } = this.#pool;
    const [batch, path] = [new FileBatch(), this.#drive.pathOf(body)];
    batch.make(this.#drive.root, body.directory, 0o40700);
    const copy = await this.#copyOf(body);
    if (copy !== null) batch.link(this.#drive.root, copy, body.path);
    const first = batch.create(path, 0o600);
    batch.resize(path, body.storedBytes);
    let atBytes = body.restoredBlocks * config.blockBytes;
    const punchUpTo = (endBytes: number): unknown => endBytes > atBytes && batch.punch(path, atBytes, endBytes - atBytes);
    for (const block of blocks) {
      punchUpTo(block * config.blockBytes);
      atBytes = block * config.blockBytes + files.reader.lengthOf(body, block);
    }
    punchUpTo(isLast ? body.storedBytes : Math.ceil(atBytes / config.blockBytes) * config.blockBytes);
    body.reservedBytes = 0;
    const end = batch.resultCount;
    // Direct writes into allocated space run in parallel. They report a full drive themselves.
    const beginBytes = (blocks[0] ?? 0) * config.blockBytes;
    const isDense = blocks.length > 1 && atBytes - beginBytes <= blocks.length * config.blockBytes;
    if (isDense && body.usedBytes >= body.storedBytes) batch.reserve(path, beginBytes, atBytes - beginBytes);
    mustSucceed((await batch.run()).subarray(first, end), "it cannot be written");
  }

  /** Somebody may have copied the files to this drive, or have deleted only .cfs-pool. */
  async #copyOf(body: Body): Promise<string | null> {
    const { tree } = this.#pool.catalog;
    const { mtimeNs, links } = tree.item(body.ino);
    const path = tree.pathOf(links[0]);
    const status = await statusOf(this.#drive, path);
    if (status?.isFile() !== true || Number(status.size) !== body.storedBytes || Number(status.nlink) !== links.length) return null;
    return status.mtimeNs === mtimeNs ? path : null;
  }

  /** One batch tries all blocks. Those that fail there are restored one by one. */
  async #blocks(run: readonly { readonly body: Body; readonly block: number }[]): Promise<void> {
    const {
      catalog: { stripes },
      recovery,
    } = this.#pool;
    this.#mustGoOn();
    const batch = new FileBatch();
    const attempts = run.map(({ body, block }) => {
      const piece = this.#isWanted(body) ? stripes.pieceOf(body, block) : undefined;
      const stripe = stripes.get(body.stripes.get(block)) as Stripe;
      const isAdded = piece !== undefined && recovery.addAttempt(batch, stripe, piece, this.#drive.pathOf(body));
      return { body, block, lengthBytes: piece?.lengthBytes ?? 0, result: isAdded ? batch.resultCount - 1 : null };
    });
    const results = await batch.run();
    for (const { body, block, lengthBytes, result } of attempts) {
      if (result !== null && (results[result] as number) >= 0) this.#job.doneBytes += lengthBytes;
      else await this.#step(body, () => this.#block(body, block));
    }
  }

  async #block(body: Body, block: number): Promise<void> {
    const { catalog, recovery, commits, files } = this.#pool;
    const attempt = async (): Promise<boolean> => {
      const piece = catalog.stripes.pieceOf(body, block);
      return piece === undefined || recovery.fetch(catalog.stripes.get(body.stripes.get(block)) as Stripe, piece, this.#drive.pathOf(body));
    };
    if (!(await attempt()) && !(await commits.exclusive(attempt))) throw new CfsError("IO", unrecoverable);
    this.#job.doneBytes += files.reader.lengthOf(body, block);
  }
}

export async function restoreDrive(pool: Pool, drive: Drive, job: Job): Promise<void> {
  const { catalog, files, commits, config } = pool;
  const absent = (): Body[] => catalog.absentOn(drive.record.index);
  const bodies = absent();
  // A change that began while the body was still there must end first.
  for (const { ino } of bodies)
    if (ino !== 0 && files.bodies.isLocked(catalog.tree.item(ino)))
      await files.bodies.locked(catalog.tree.item(ino), async () => undefined);
  await commits.commit();
  for (const body of bodies)
    job.totalBytes += Math.max(0, Math.min(body.usedBytes, body.sizeBytes - body.restoredBlocks * config.blockBytes));
  const restore = new Restore(pool, drive, job);
  await restore.run(bodies);
  for (const [body, failure] of restore.failures) {
    // The new drive may be smaller than the old one.
    if (failure.code === "NO_SPACE" || failure.code === "FILE_TOO_LARGE") await moveAway(pool, body, job);
    else if (body.ino !== 0) job.report(catalog.tree.nameOf(body), drive.record.name, failure.text, false);
  }
  if (absent().length === 0) drive.record.formerRoot = null;
  await commits.commit();
}

/** Encodes the stripes again that a parity drive has missed, or that left out a piece. */
export async function restoreParity({ catalog: { stripes }, drives, recovery, commits }: Pool, job: Job): Promise<void> {
  const levels = drives.parity.filter(({ isOnline }) => isOnline);
  if (!commits.mayReencode || (stripes.uncoveredCount === 0 && levels.every(({ record }) => stripes.staleCount(record.index) === 0)))
    return;
  const stale: number[] = [];
  for (const index of stripes.records.indexes()) {
    const stripe = stripes.get(index) as Stripe;
    if (
      recovery.levelsOf(stripe).length < levels.length ||
      stripe.pieces.some((piece) => !piece.isCovered && recovery.sourceOf(piece) !== null)
    ) {
      stale.push(index);
      job.totalBytes += stripe.lengthBytes;
    }
    if (index % 4096 === 0) await new Promise(setImmediate);
  }
  for (const index of stale) {
    await commits.whenNotFull();
    commits.reencode(index);
    job.advance(stripes.get(index)?.lengthBytes ?? 0);
  }
  await commits.commit();
  for (const { path, record } of levels)
    if (stripes.staleCount(record.index) > 0)
      job.report(path, record.name, "some parity could not be written; the drive is full, or too many others are missing", false);
}
