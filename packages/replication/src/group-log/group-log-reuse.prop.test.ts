/**
 * A busy log reuses its files, while drives fail and power cuts tear writes. A start then has each
 * acknowledged vote, entry and payload, also if the cut has cost a drive.
 */
import { assert, CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { appended, bytesOf, created, drives, openLog, settle, snapshotOf } from "../testing/log-bed.ts";
import type { FileGroupLog } from "./group-log.ts";

const seedCount = Number(process.env["CFS_CRASH_RUNS"] ?? (process.env["CFS_LONG"] === "1" ? 3_000 : 20));
const options = { fileBytes: 128 << 10, stallMs: 1e9 };
const [groups, payloadBytes, unpackedCount] = [[1, 2], 4096, 12];
const turn = () => new Promise((resolve) => setImmediate(resolve));
const seen = { spares: 0, startsWithoutDrive: 0 };

function endsAtFailure(reason: unknown): void {
  if (!(reason instanceof CfsError)) throw reason;
}

class Server {
  readonly memory: MemoryIo;
  readonly below: (count: number) => number;
  /** By group: the term of each acknowledged entry, from index 1 on. */
  readonly terms: number[][] = [[], [0], [0]];
  drives = drives;
  requestsLeft = Infinity;
  onCut = (): void => undefined;

  constructor(seed: number) {
    const random = seededRandom(seed);
    this.below = (count) => Math.floor(random.next() * count);
    const later = (done: () => void): void => void (this.below(2) === 0 ? queueMicrotask(done) : setImmediate(() => later(done)));
    const schedule = (done: () => void): void => {
      if (this.requestsLeft-- === 0) this.onCut();
      later(done);
    };
    this.memory = new MemoryIo({ random, schedule }, { poolBytes: 4 << 20 });
  }

  get isUp(): boolean {
    return this.requestsLeft >= 0;
  }

  async live(mayLoseDrive: boolean): Promise<void> {
    const [io, clock] = [new FaultyIo({ io: this.memory }), new ManualClock()];
    const log = await this.start(io, clock, mayLoseDrive && this.drives.length === 3);
    if (this.terms[1].length === 1 && log.groups.size === 0) await log.append(groups.map(created));
    for (const group of groups) await this.check(log, group);
    this.requestsLeft = 20 + this.below(500);
    this.onCut = () => {
      if (log.spareBytes(drives[0].driveId) > 0) seen.spares++;
      assert(log.broken === null, "the log works until the cut");
      io.setRules([{ on: "any", fail: "IO" }]);
      this.memory.crash();
    };
    await Promise.all([...groups.map((group) => this.write(log, group)), this.upset(log)].map((one) => one.catch(endsAtFailure)));
    assert(!this.isUp, "only the cut ends the work");
    await settle();
    this.requestsLeft = Infinity;
  }

  async start(io: FaultyIo, clock: ManualClock, losesDrive: boolean): Promise<FileGroupLog> {
    const here = losesDrive ? drives.toSpliced(this.below(3), 1) : this.drives;
    const log = await openLog(io, { ...options, drives: here }, clock);
    this.drives = here;
    if (losesDrive) seen.startsWithoutDrive++;
    return log;
  }

  async check(log: FileGroupLog, group: number): Promise<void> {
    const [entries, terms] = [log.groups.get(group), this.terms[group]];
    assert(entries.hardState.term >= terms.at(-1), "no vote is forgotten");
    assert(entries.lastIndex >= terms.length - 1, "no entry is forgotten");
    while (terms.length <= entries.lastIndex) terms.push(entries.term(terms.length));
    const unpacked = Math.max(1, terms.length - unpackedCount);
    for (let index = Math.min(unpacked, entries.firstIndex); index < terms.length; index++)
      assert(
        Buffer.compare(await log.readPayload(group, index), bytesOf(group, index, terms[index], payloadBytes)) === 0,
        "a payload stays",
      );
  }

  async write(log: FileGroupLog, group: number): Promise<void> {
    const terms = this.terms[group];
    for (let term = log.groups.get(group).hardState.term + 1; this.isUp; term += Number(this.below(10) === 0)) {
      const index = terms.length;
      await log.append([appended(group, term, index, 1, { payloadBytes })]);
      if (this.isUp) terms.push(term);
      if (this.isUp && this.below(4) === 0) await log.compact(group, snapshotOf("compacted", index, term).meta);
      for (let left = this.below(8); left >= 0; left--) await turn();
    }
  }

  async upset(log: FileGroupLog): Promise<void> {
    while (this.isUp) {
      await log.reclaim((group, index) => index >= this.terms[group].length - unpackedCount);
      if (this.isUp && this.drives.length === 3 && this.below(1_000) === 0) await this.pull(log, drives[this.below(3)].driveId);
      await turn();
    }
  }

  /** The drive is gone for good once the others have all. */
  async pull(log: FileGroupLog, driveId: string): Promise<void> {
    log.dropDrive(driveId, new CfsError("IO", "pulled"));
    this.requestsLeft += 1_000_000;
    await settle();
    this.requestsLeft = this.below(100);
    this.drives = drives.filter((drive) => drive.driveId !== driveId);
  }
}

test("a log that reuses its files forgets nothing", { timeout: 600_000 }, async () => {
  for (let seed = 1; seed <= seedCount; seed++) {
    const server = new Server(seed);
    for (let life = 0; life < 5; life++) await expect(server.live(life >= 3), `seed ${seed}, life ${life}`).resolves.toBeUndefined();
  }
  expect(Math.min(...Object.values(seen)), JSON.stringify(seen)).toBeGreaterThan(0);
});
