/**
 * Power cuts at any request, also during a start, and then any damage on fewer drives than the log
 * has copies. Each start succeeds, and has each acknowledged vote, entry and payload.
 */
import { assert, CfsError } from "@cfs/core";
import { FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { JournalFaults } from "../testing/journal-faults.ts";
import { appended, bytesOf, created, openLog, settle, snapshotOf } from "../testing/log-bed.ts";
import type { FileGroupLog } from "./group-log.ts";

const seedCount = Number(process.env["CFS_CRASH_RUNS"] ?? (process.env["CFS_LONG"] === "1" ? 3_000 : 100));
const [groups, payloadBytes, unpackedCount] = [[1, 2], 3_000, 12];
const turn = () => new Promise((resolve) => setImmediate(resolve));

function endsAtFailure(reason: unknown): void {
  if (!(reason instanceof CfsError || reason instanceof AggregateError)) throw reason;
}

class Server {
  readonly memory: MemoryIo;
  readonly faults: JournalFaults;
  readonly below: (count: number) => number;
  readonly options;
  /** By group: the term of each acknowledged entry, from index 1 on. */
  readonly terms: number[][] = [[], [0], [0]];
  /** Old payloads are read from the first whole copy, so damage can stay in the others. */
  readonly weakPaths: string[];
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
    this.memory = new MemoryIo({ random, schedule }, { poolBytes: 16 << 20 });
    this.faults = new JournalFaults(this.memory, random);
    const drives = Array.from({ length: 2 + (seed % 3) }, (_, at) => ({ driveId: String(at).repeat(32), path: `/d${at}` }));
    this.options = { drives, stallMs: 1e9 };
    this.weakPaths = drives.map(({ path }) => path);
    while (this.weakPaths.length >= Math.min(3, drives.length)) this.weakPaths.splice(this.below(this.weakPaths.length), 1);
  }

  get isUp(): boolean {
    return this.requestsLeft >= 0;
  }

  async live(): Promise<void> {
    const io = new FaultyIo({ io: this.memory });
    this.onCut = () => {
      io.setRules([{ on: "any", fail: "IO" }]);
      this.memory.crash();
    };
    const endsEarly = this.below(2) === 0;
    this.requestsLeft = endsEarly ? this.below(300) : Infinity;
    await this.run(io, endsEarly).catch((reason: unknown) => (this.isUp ? Promise.reject(reason as Error) : endsAtFailure(reason)));
    assert(!this.isUp, "only the cut ends the work");
    await settle();
    this.requestsLeft = Infinity;
    for (const path of this.weakPaths) await this.faults.strike(path);
  }

  async run(io: FaultyIo, endsEarly: boolean): Promise<void> {
    const log = await openLog(io, this.options);
    const protecting = log.protect();
    // As a follower does before it hears of a leader.
    await log.reclaim(this.isInUse);
    if (this.terms[1].length + this.terms[2].length === 2 && log.groups.size === 0) await log.append(groups.map(created));
    for (const group of groups) await this.check(log, group);
    if (!endsEarly) this.requestsLeft = this.below(400);
    const work = [protecting, this.reclaim(log), ...groups.map((group) => this.write(log, group))];
    await Promise.all(work.map((one) => one.catch(endsAtFailure)));
  }

  readonly isInUse = (group: number, index: number): boolean => index >= this.terms[group].length - unpackedCount;

  async check(log: FileGroupLog, group: number): Promise<void> {
    const [entries, terms] = [log.groups.get(group), this.terms[group]];
    assert(entries.hardState.term >= terms.at(-1), "no vote is forgotten");
    assert(entries.lastIndex >= terms.length - 1, "no entry is forgotten");
    while (terms.length <= entries.lastIndex) terms.push(entries.term(terms.length));
    for (let index = Math.max(1, Math.min(terms.length - unpackedCount, entries.firstIndex)); index < terms.length; index++) {
      const payload = await log.readPayload(group, index);
      assert(Buffer.compare(payload, bytesOf(group, index, terms[index], payloadBytes)) === 0, "a payload stays");
    }
  }

  async write(log: FileGroupLog, group: number): Promise<void> {
    const terms = this.terms[group];
    for (let term = log.groups.get(group).hardState.term + 1; this.isUp; term += Number(this.below(10) === 0)) {
      const index = terms.length;
      await log.append([appended(group, term, index, 1, { payloadBytes })]);
      if (this.isUp) terms.push(term);
      if (this.isUp && this.below(4) === 0) await log.compact(group, snapshotOf("compacted", index, term).meta);
      for (let left = this.below(4); left >= 0; left--) await turn();
    }
  }

  async reclaim(log: FileGroupLog): Promise<void> {
    while (this.isUp) {
      await log.reclaim(this.isInUse);
      await turn();
    }
  }
}

test("damage on fewer drives than there are copies costs nothing", { timeout: 3_600_000 }, async () => {
  for (let seed = 1; seed <= seedCount; seed++) {
    const server = new Server(seed);
    for (let life = 0; life < 8; life++) expect(await server.live().catch(String), `seed ${seed}, life ${life}`).toBeUndefined();
  }
});
