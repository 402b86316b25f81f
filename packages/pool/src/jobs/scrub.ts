/**
 * Reads all data and parity from the drives and verifies it, while programs go on working.
 *
 * Each block of data and of parity has its own checksum, so a scrub knows which side is wrong. What
 * looks wrong is checked again between two commits before it counts.
 *
 * The automatic scrub (paced-scrub.ts) repairs blocks too. Nobody has asked for that, so it spares
 * each file whose time or size shows that a program has changed it on its drive.
 */
import type { BigIntStats } from "node:fs";
import { CfsError, inParallel, wallMs } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import type { Body } from "../catalog/body.ts";
import type { Piece, Stripe } from "../catalog/stripe-format.ts";
import type { Drive } from "../drives/drive.ts";
import { readLabel } from "../drives/label.ts";
import { keepCopy } from "../drives/own-files.ts";
import { syncBodies } from "../parity/data-writer.ts";
import { weighted } from "../parity/parity-writer.ts";
import { shownPath } from "../paths.ts";
import type { Pool } from "../pool.ts";
import { hasOtherTime, NameCheck, statusOf } from "./check-names.ts";
import type { Job } from "./job.ts";
import { connect, heal } from "./rebuild.ts";
import { unrecoverable } from "./restore.ts";

/** An edit that keeps time and size looks like damage. Up to this size a copy is cheap. */
const alwaysKeptBytes = 64 << 20;

const blocks = (count: number): string => (count === 1 ? "1 block is" : `${count} blocks are`);

/** Whether the file on the drive has the time and the size that the pool has given it. */
export function isUntouched({ catalog }: Pool, body: Body, status: BigIntStats): boolean {
  return Number(status.size) === body.storedBytes && !hasOtherTime(status, catalog.tree.item(body.ino));
}

/** "unasked": it repairs, and sees only some of the stripes. */
type Mode = "check" | "repair" | "unasked";

export class Scrub {
  readonly #pool: Pool;
  readonly #job: Job;
  readonly #mayRepair: boolean;
  readonly #isUnasked: boolean;
  /**
   * Files that were damaged before. Their damage may lie in stripes that this scrub does not see.
   */
  readonly #stillDamaged = new Set<Body>();
  readonly #files = new Map<Body, { count: number; failure: string | null }>();
  readonly #parity = new Map<Drive, number[]>();
  readonly #misfits = new Map<Body, string>();
  /** Files whose time or size shows that a program has written them on their drive. */
  readonly #touched = new Set<Body>();
  /** Those of them that cannot be copied, and so are not repaired. */
  readonly #spared = new Set<Body>();
  readonly #copies = new Map<Body, string>();

  constructor(pool: Pool, job: Job, mode: Mode) {
    this.#pool = pool;
    this.#job = job;
    this.#mayRepair = mode !== "check";
    this.#isUnasked = mode === "unasked";
  }

  get hasFindings(): boolean {
    return this.#files.size + this.#parity.size + this.#misfits.size > 0;
  }

  async checkFiles(drive: Drive): Promise<void> {
    const { catalog, commits } = this.#pool;
    const check = new NameCheck(this.#pool, drive, this.#job, this.#mayRepair);
    await check.run();
    for (const body of check.touched) this.#touched.add(body);
    for (const body of check.suspects) {
      await commits.exclusive(async () => {
        const status = await statusOf(drive, body.path);
        if (body.isShownEarly) return;
        if (body.isNew || catalog.tree.find(body.ino)?.inode.kind !== "file" || Number(status?.size) === body.storedBytes) return;
        this.#misfits.set(body, status === null ? "its data is missing on the drive" : "it has a wrong size on the drive");
        catalog.setDamaged(body, true);
        if (status !== null) this.#touched.add(body);
        if (await this.#keepCopy(body)) catalog.setAbsent(body, true);
      });
    }
    for (const body of check.unnamed) await commits.exclusive(() => this.#checkName(drive, body));
  }

  /** The change may be somebody's work. Returns whether a repair may overwrite the file. */
  async #keepCopy(body: Body): Promise<boolean> {
    if (!this.#mayRepair || this.#spared.has(body)) return false;
    if (this.#copies.has(body) || (!this.#touched.has(body) && body.storedBytes > alwaysKeptBytes)) return true;
    try {
      const copy = await keepCopy(this.#pool.drives.of(body).path, body);
      this.#copies.set(body, `; ${copy} has the version that was on the drive`);
    } catch (reason) {
      if (this.#touched.has(body)) this.#spared.add(body);
      const why = `; a program changed it on the drive, and a repair needs a copy of that version: ${CfsError.from(reason).text}`;
      this.#copies.set(body, this.#spared.has(body) ? why : "");
    }
    return !this.#spared.has(body);
  }

  async #checkName(drive: Drive, body: Body): Promise<void> {
    const { tree } = this.#pool.catalog;
    // With pending changes the drive is behind the tree.
    if (drive.names.resultCount > 0 || !this.#pool.drives.have(body)) return;
    for (const path of tree.find(body.ino)?.links.map((link) => tree.pathOf(link)) ?? []) {
      const [named, own] = await Promise.all([statusOf(drive, path), statusOf(drive, body.path)]);
      if (named?.ino === own?.ino || drive.root.length + path.length > 4000) continue;
      const problem =
        named === null ? "its name is missing on the drive" : "another file has its name on the drive; cfs pool import keeps both";
      this.#job.report(shownPath(`/${path}`), drive.record.name, problem, false);
    }
  }

  async checkStripe(index: number): Promise<void> {
    const { commits, drives } = this.#pool;
    const first = await this.#verify(index);
    this.#job.advance(first.bytes);
    if (first.pieces.length + first.levels.length === 0) return;
    await commits.whenNotFull();
    await commits.exclusive(async () => {
      await drives.checkLabels();
      const { pieces, levels } = await this.#verify(index);
      for (const piece of pieces) await this.#repair(index, piece);
      for (const drive of levels) if (this.#parity.get(drive)?.push(index) === undefined) this.#parity.set(drive, [index]);
      if (levels.length > 0 && this.#mayRepair) commits.reencode(index);
    });
  }

  /**
   * `suspected`: the bodies that counted as damaged before. Returns those that it has not repaired.
   */
  async finish(suspected: readonly Body[]): Promise<Body[]> {
    const { catalog, drives, commits } = this.#pool;
    const unrepaired = [...this.#misfits.keys()];
    for (const body of suspected) if (drives.have(body) && !this.#misfits.has(body)) catalog.setDamaged(body, false);
    for (const [body, problem] of this.#misfits)
      this.#job.report(
        catalog.tree.nameOf(body),
        drives.of(body).record.name,
        problem + (this.#copies.get(body) ?? ""),
        !catalog.damaged.has(body),
      );
    for (const [body, { count, failure }] of this.#files) {
      if (body.ino === 0) continue;
      const isRepaired =
        this.#mayRepair && !this.#spared.has(body) && failure === null && (await syncBodies(drives.of(body), [body], [])) === 0;
      this.#job.report(
        catalog.tree.nameOf(body),
        drives.of(body).record.name,
        `${blocks(count)} damaged${failure === null ? "" : `; ${failure}`}${this.#copies.get(body) ?? ""}`,
        isRepaired,
      );
      if (body.ino === 0) continue;
      catalog.setDamaged(body, !isRepaired || this.#stillDamaged.has(body));
      if (!isRepaired) unrepaired.push(body);
      if (isRepaired) catalog.tree.changed.add(catalog.tree.item(body.ino));
    }
    await commits.commit();
    for (const drive of drives.parity) {
      const indexes = this.#parity.get(drive) ?? [];
      let isRepaired = this.#mayRepair && drive.isOnline;
      for (const index of indexes) isRepaired &&= (await commits.exclusive(() => this.#verify(index))).levels.length === 0;
      if (drive.isOnline) drive.record.isDamaged = (indexes.length > 0 && !isRepaired) || (this.#isUnasked && drive.record.isDamaged);
      if (indexes.length > 0) this.#job.report(drive.path, drive.record.name, `${blocks(indexes.length)} damaged`, isRepaired);
    }
    return unrepaired;
  }

  /** Returns the pieces and the parity drives that are wrong. */
  async #verify(index: number): Promise<{ bytes: number; pieces: Piece[]; levels: Drive[] }> {
    const { catalog, recovery, drives, buffers, config } = this.#pool;
    const stripe = catalog.stripes.get(index);
    if (stripe === null) return { bytes: 0, pieces: [], levels: [] };
    const levels = recovery.levelsOf(stripe);
    const pieces = stripe.pieces.filter((piece) => drives.have(catalog.stripes.bodyOf(piece)));
    // The sum of the pieces must have the checksum of the parity, too.
    const summed = pieces.length === stripe.pieces.length && pieces.every(({ isCovered }) => isCovered) ? levels : [];
    const [batch, scratch] = [new FileBatch(), buffers.take(config.blockBytes)];
    const inputs = pieces.map((piece) => {
      const path = drives.of(piece).pathOf(catalog.stripes.bodyOf(piece));
      if ((piece.lengthBytes | piece.atBytes) % 4096 !== 0) batch.dropCache(path, piece.block * config.blockBytes, config.blockBytes);
      return weighted({ ...recovery.rangeIn(path, piece), isDirect: true }, piece, summed);
    });
    const data = batch.combine(
      inputs,
      summed.map((drive) => ({ ...recovery.parityOf(stripe, drive), place: scratch })),
    );
    const parity = batch.combine(
      levels.map((drive) => ({ range: recovery.parityOf(stripe, drive), weights: [] })),
      [],
    );
    const results = await batch.run();
    buffers.give(scratch);
    return {
      bytes: pieces.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0),
      pieces: pieces.filter((_, at) => (results[data + at] as number) < 0),
      levels: levels.filter(
        (_, at) => (results[parity + at] as number) < 0 || (at < summed.length && results[data + pieces.length + at] === -117),
      ),
    };
  }

  /** Before the first repair of a file that nobody has asked for. */
  async #judgeFile(body: Body): Promise<void> {
    const { catalog, drives, commits } = this.#pool;
    if (catalog.damaged.has(body)) this.#stillDamaged.add(body);
    const status = await statusOf(drives.of(body), body.path);
    if (body.ino === 0) return;
    if (status === null) {
      this.#misfits.set(body, "its data is missing on the drive, and the pool restores it");
      catalog.setDamaged(body, true);
      catalog.setAbsent(body, true);
      commits.needsHealing = true;
    } else if (!isUntouched(this.#pool, body, status)) {
      this.#spared.add(body);
      this.#copies.set(body, "; a program may have changed it on the drive; to undo that: cfs pool scrub --repair");
    }
  }

  async #repair(index: number, piece: Piece): Promise<void> {
    const { catalog, recovery, drives } = this.#pool;
    const body = catalog.stripes.bodyOf(piece);
    if (this.#isUnasked && body.ino !== 0 && !this.#files.has(body) && !this.#misfits.has(body)) await this.#judgeFile(body);
    if (body.ino === 0 || this.#misfits.has(body)) return;
    recovery.report(body);
    const found = this.#files.get(body) ?? { count: 0, failure: null };
    this.#files.set(body, found);
    found.count++;
    const mayWrite = await this.#keepCopy(body);
    try {
      const target = mayWrite ? drives.of(body).pathOf(body) : new Uint8Array(piece.lengthBytes);
      if (!(await recovery.fetch(catalog.stripes.get(index) as Stripe, piece, target))) found.failure = unrecoverable;
    } catch (reason) {
      found.failure = CfsError.from(reason).text;
    }
  }
}

export async function scrub(pool: Pool, mayRepair: boolean, job: Job): Promise<void> {
  const { catalog, commits, drives, clock } = pool;
  const beganMs = wallMs(clock);
  const work = new Scrub(pool, job, mayRepair ? "repair" : "check");
  const suspected = [...catalog.damaged];
  await commits.commit();
  for (const drive of drives.all.filter(({ isOnline }) => !isOnline)) {
    const { path, record, problem } = drive;
    const label = mayRepair && path !== "" ? await readLabel(drive.labelPath) : null;
    if (label?.kind === "unknown" && label.isReadable) await connect(pool, drive, null);
    job.report(path, record.name, `the drive is offline: ${problem}${drive.isOnline ? "" : "; see: cfs pool status"}`, drive.isOnline);
  }
  for (const drive of drives.data) if (drive.isOnline && drive.record.mustCheckNames) await new NameCheck(pool, drive, job, true).run();
  await inParallel(
    drives.data.filter(({ isOnline }) => isOnline),
    4,
    (drive) => work.checkFiles(drive),
  );
  if (mayRepair) await heal(pool, job);
  const bodies = [...catalog.bodies.values()].filter((body) => body.ino !== 0 && drives.have(body));
  [job.files, job.doneBytes, job.totalBytes] = [
    bodies.length,
    0,
    bodies.reduce((sum, body) => sum + Math.min(body.usedBytes, body.sizeBytes), 0),
  ];
  await inParallel(catalog.stripes.records.indexes(0, catalog.stripes.records.end), 4, (index) => work.checkStripe(index));
  await work.finish(suspected);
  await endPass(pool, job, beganMs);
}

/**
 * All stripes were read since `beganMs`. This verifies the content files, and records the scrub.
 */
export async function endPass({ catalog, commits, drives, content, clock }: Pool, job: Job, beganMs: number): Promise<void> {
  const copies = await commits.exclusive(async () => (await content.verify()).map((file) => ({ file, problem: file.problem as string })));
  if (drives.offlineCount === 0) {
    catalog.header.scrubbedSec = clock.wallTime().sec;
    catalog.header.scrub = { checkedMs: beganMs, isScrubbed: true };
  }
  await commits.commit();
  for (const { file, problem } of copies) job.report(file.path, null, problem, file.problem === null);
}
