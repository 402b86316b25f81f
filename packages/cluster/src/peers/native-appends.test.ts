/**
 * A real follower with native appends, real sockets and real files, and a leader that the test
 * plays. Needs io_uring.
 */
import { execFileSync } from "node:child_process";
import { closeSync, cpSync, mkdirSync, mkdtempSync, openSync, readSync, rmSync, writeSync } from "node:fs";
import { tmpdir } from "node:os";
import { assert, CfsError, formatAddress, silentLogger, systemClock, systemRandom } from "@cfs/core";
import { MemoryKv, rulesVersionMax } from "@cfs/namespace";
import { crc32c, NativeAppends } from "@cfs/native";
import { encodeEnvelope, FileGroupLog, MultiRaft } from "@cfs/replication";
import type { AppliedCommand, PeerItem } from "@cfs/replication";
import { NetworkTransport } from "@cfs/rpc";
import { RingIo, seededRandom } from "@cfs/storage";
import type { OpenOptions } from "@cfs/storage";
import { afterAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { JournalMarks } from "./journal-marks.ts";
import { PeerLinks } from "./peer-links.ts";

const io = await RingIo.open();
afterAll(() => io.shutDown());
if (io.kind !== "io_uring") console.warn("skipped: native appends need io_uring");

const clusterId = "c".repeat(32);
const parts = {
  clock: systemClock(),
  random: systemRandom(),
  logger: silentLogger,
  crc32c,
  pool: { allocate: (length: number) => Buffer.alloc(length), release: () => undefined },
};
type Group = 2 | 3;
const groups: Group[] = [2, 3];
const nextTurn = () => new Promise(setImmediate);

function openLog(root: string, names: string[], options = {}, through = io) {
  const drives = names.map((name) => ({ driveId: name.repeat(32), path: `${root}/${name}` }));
  for (const { path } of drives) mkdirSync(path, { recursive: true });
  const sizes = { fileBytes: 1 << 20, chunkBytes: 256 << 10 };
  return FileGroupLog.open({ ...parts, io: through }, { clusterId, nodeId: "d".repeat(32), drives, ...sizes, ...options });
}

async function openLinks(number: number, appends?: NativeAppends) {
  const marks = await JournalMarks.open(
    { ...parts, log: { durableIndex: 0 }, store: new MemoryKv(), onFailed: expect.unreachable },
    { nodeId: `id${number}` },
  );
  const transport = new NetworkTransport(parts, { isLocalPreferred: false });
  const links = new PeerLinks({ ...parts, transport, marks, appends, release: "0.3.0" }, () => ({
    clusterId,
    number,
    rulesVersion: rulesVersionMax,
    address,
  }));
  const listener = await transport.listen({ host: "127.0.0.1", port: 0 }, (connection) => links.accept(connection));
  const address: string = formatAddress(listener.address);
  onTestFinished(() => links.close().then(() => listener.close()));
  return { links, address };
}

/** Native code gets `fd` in place of the files of drive b. */
function misleading(fd: number) {
  const open = async (path: string, options: OpenOptions) => {
    const file = await io.open(path, options);
    const lend = file.lend?.bind(file);
    if (path.includes("/b/")) file.lend = (borrow) => lend?.(() => borrow(fd));
    return file;
  };
  const bound = (member: unknown): unknown => (typeof member === "function" ? member.bind(io) : member);
  return new Proxy(io, { get: (_, name) => (name === "open" ? open : bound(Reflect.get(io, name))) });
}

class Bed {
  root = mkdtempSync(`${tmpdir()}/cfs-appends-`);
  term = 1;
  log!: FileGroupLog;
  driver!: MultiRaft<unknown>;
  leader!: PeerLinks;
  sent: Record<Group, { index: number; term: number; data: Uint8Array; bytes: Buffer; text: string }[]> = { 2: [], 3: [] };
  applied: Record<Group, string[]> = { 2: [], 3: [] };
  acknowledged = { 2: 0, 3: 0 };
  committed = { 2: 0, 3: 0 };
  votes: boolean[] = [];
  #timers = new Set<() => void>();

  async open({ through = io, stallMs = 60_000 } = {}) {
    onTestFinished(() => rmSync(this.root, { recursive: true }));
    this.log = await openLog(this.root, ["a", "b"], { stallMs }, through);
    onTestFinished(() => this.log.close());
    const follower = await openLinks(2, new NativeAppends());
    const after = (_ms: number, run: () => void) => {
      this.#timers.add(run);
      return () => this.#timers.delete(run);
    };
    const openMachine = async (group: Group) => ({
      appliedIndex: 0,
      apply: (commands: AppliedCommand[]) => commands.map(({ command }) => this.applied[group].push(Buffer.from(command).toString())),
      isPayloadInUse: () => true,
      close: async () => undefined,
    });
    const placement = { self: () => 2, peerOf: (_group: number, replica: number) => replica };
    this.driver = await MultiRaft.open(
      {
        ...parts,
        clock: { monotonicMs: () => 0, after },
        log: this.log,
        peers: follower.links,
        placement,
        openMachine,
        schedule: setImmediate,
      },
      { wakefulGroup: 1, raft: { electionTicks: 1000 } },
    );
    onTestFinished(() => this.driver.close());
    for (const group of groups)
      await this.driver.createGroup(group, { voters: [1, 2, 3], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false });
    follower.links.events.onBatch = (from, batch) => this.driver.receive(from, batch);
    this.leader = (await openLinks(1)).links;
    this.leader.events.onBatch = (_from, batch) => batch.map((item) => this.#heard(item));
    this.leader.connect(2, follower.address);
    while (!this.leader.isOpen(2) || !follower.links.isOpen(1)) await nextTurn();
    return this;
  }

  #heard(item: PeerItem) {
    if (item.type !== "raft") return;
    const { message, held } = item;
    const group = item.group as Group;
    if (message.type === "voteReply") this.votes.push(message.granted);
    if (message.type !== "appendReply" || message.term !== this.term) return;
    assert(!message.rejected && held === message.index, "each append is taken with its payloads");
    this.acknowledged[group] = Math.max(this.acknowledged[group], message.index);
  }

  tick() {
    for (const run of [...this.#timers]) if (this.#timers.delete(run)) run();
  }

  /** One entry for each size. 0 stands for one without a payload. */
  items(group: Group, sizes: number[]) {
    const { term, sent } = this;
    const before = { prevIndex: sent[group].length, prevTerm: sent[group].at(-1)?.term ?? 0, commit: this.committed[group] };
    const entries = sizes.map((sizeBytes, at) => {
      const index = before.prevIndex + at + 1;
      const text = `${group} ${term} ${index}`;
      const bytes = Buffer.alloc(sizeBytes, index % 5 === 0 ? 0 : text);
      const data = encodeEnvelope({ command: Buffer.from(text), payload: sizeBytes === 0 ? null : { sizeBytes, crc: crc32c(bytes) } });
      return { index, term, kind: 1, data, bytes, text };
    });
    sent[group].push(...entries);
    return [
      { type: "payloads", group, payloads: entries.filter(({ bytes }) => bytes.length > 0) },
      { type: "raft", group, gate: 0, held: 0, message: { type: "append", from: 1, to: 2, term, ...before, entries } },
    ];
  }

  async settle() {
    while (groups.some((group) => this.acknowledged[group] < this.sent[group].length)) {
      if (this.driver.broken !== null) throw this.driver.broken;
      await nextTurn();
    }
  }

  async write(count: number) {
    for (let at = 0; at < count; at++) {
      this.leader.send(2, this.items(2, [4096]));
      await this.settle();
    }
  }

  /** Goes on until native code has acknowledged an entry that JavaScript does not know. */
  async writeNatively() {
    this.tick();
    do await this.write(1);
    while (this.log.groups.get(2)?.lastIndex === this.sent[2].length);
  }

  /** Opens one drive as a kill would leave it now. */
  async afterKill(name: string) {
    const copy = mkdtempSync(`${this.root}/copy-`);
    cpSync(`${this.root}/${name}`, `${copy}/${name}`, { recursive: true, filter: (path) => !/\.tmp$|\/(blank|spare)-/.test(path) });
    const log = await openLog(copy, [name], { acceptMissing: true });
    onTestFinished(() => log.close());
    return log;
  }
}

async function expectAllIn(bed: Bed, log: FileGroupLog) {
  for (const group of groups) {
    for (const { index, term, data, bytes } of bed.sent[group].toReversed()) {
      if (bytes.length > 0) expect(bytes.equals(await log.readPayload(group, index, term))).toBe(true);
      else log.recall();
      expect(log.groups.get(group)?.at(index)).toEqual({
        index,
        term,
        kind: 1,
        data: expect.toSatisfy((own: Uint8Array) => Buffer.compare(own, data) === 0) as unknown,
      });
    }
    expect(log.groups.get(group)?.lastIndex).toBe(bed.sent[group].length);
  }
}

describe.skipIf(io.kind !== "io_uring")("a follower with native appends", { timeout: 120_000 }, () => {
  test("has on each drive what it acknowledged, before JavaScript knows of it", async () => {
    const bed = await new Bed().open();
    await bed.writeNatively();
    for (const name of ["a", "b"]) await expectAllIn(bed, await bed.afterKill(name));
    await expectAllIn(bed, bed.log);
    await bed.write(1);
    const { appendCount, nativeCount } = bed.log.statistics.journal;
    expect(nativeCount).toBeGreaterThan(0);
    expect(appendCount).toBeLessThanOrEqual(groups.length + bed.sent[2].length);
  });

  test("keeps a loan for three ticks", async () => {
    const bed = await new Bed().open();
    await bed.writeNatively();
    const areKnown = [1, 2, 3].map(() => {
      bed.tick();
      return bed.log.groups.get(2)?.lastIndex === bed.sent[2].length;
    });
    expect(areKnown).toEqual([false, false, true]);
  });

  test("lends as long as loans pay, and once in a tick when they do not", async () => {
    const bed = await new Bed().open();
    await bed.writeNatively();
    const lend = vi.spyOn(bed.log, "lend");
    /** Each round ends with a message that is too large for native code. */
    const loansIn = async (roundCount: number, smallCount: number) => {
      lend.mockClear();
      for (let round = 0; round < roundCount; round++) {
        bed.leader.send(2, bed.items(2, [20_000]));
        await bed.settle();
        await bed.write(smallCount);
      }
      return lend.mock.results.filter(({ value }) => value === true).length;
    };
    expect(await loansIn(10, 3)).toBeGreaterThanOrEqual(10);
    await loansIn(7, 0);
    bed.tick();
    expect(await loansIn(4, 0)).toBe(1);
  });

  test("nearly stops loans that do not pay while its node leads a busy group", async () => {
    const bed = await new Bed().open();
    Object.assign(bed.applied, { 4: [] });
    await bed.driver.createGroup(4, { voters: [2], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false });
    bed.driver.campaign(4);
    await expect.poll(() => bed.driver.status(4).appliedIndex).toBeGreaterThan(0);
    const lend = vi.spyOn(bed.log, "lend");
    for (let round = 0; round < 32; round++) {
      await bed.driver.propose(4, Buffer.from("a"));
      bed.tick();
      await bed.write(1);
    }
    // Six were saved, and each may earn half of a further one.
    expect(lend.mock.results.filter(({ value }) => value === true).length).toBeLessThanOrEqual(16);
  });

  test("appends natively in the reserve of a file whose successor is ready", async () => {
    const bed = await new Bed().open();
    // Frames have 8 KiB, and the reserve is the last 128 KiB of a file.
    while (bed.log.statistics.frameBytes < 900 << 10) {
      await bed.write(3);
      bed.log.recall();
    }
    const { nativeCount } = bed.log.statistics.journal;
    bed.tick();
    await bed.write(6);
    bed.log.recall();
    expect(bed.log.statistics.journal.nativeCount).toBeGreaterThan(nativeCount);
  });

  test("votes by all that it acknowledged, and stores the new term", async () => {
    const bed = await new Bed().open();
    await bed.writeNatively();
    bed.term = 2;
    const message = { type: "vote", from: 1, to: 2, term: 2, preVote: false, force: true, lastIndex: bed.sent[2].length - 1, lastTerm: 1 };
    bed.leader.send(2, [{ type: "raft", group: 2, gate: 0, held: 0, message }]);
    await expect.poll(() => bed.votes).toEqual([false]);
    expect((await bed.afterKill("a")).groups.get(2)?.hardState.term).toBe(2);
  });

  test("writes again what has failed on one drive", async () => {
    const readOnly = openSync(import.meta.filename, "r");
    onTestFinished(() => closeSync(readOnly));
    const bed = await new Bed().open({ through: misleading(readOnly) });
    await bed.write(10);
    await expectAllIn(bed, await bed.afterKill("b"));
    expect(bed.log.statistics.journal.appendCount).toBeGreaterThan(groups.length + 10);
  });

  test("drops a drive that hangs, and goes on natively with the other", async () => {
    const bed = new Bed();
    execFileSync("mkfifo", [`${bed.root}/pipe`]);
    const [pipe, filling] = [openSync(`${bed.root}/pipe`, "r+"), Buffer.alloc(65_536)];
    writeSync(pipe, filling);
    onTestFinished(() => closeSync(pipe));
    await bed.open({ through: misleading(pipe), stallMs: 2000 });
    const ticks = setInterval(() => bed.tick(), 100);
    onTestFinished(() => clearInterval(ticks));
    onTestFinished(() => void readSync(pipe, filling));
    await bed.writeNatively();
    expect(bed.log.statistics.journal.stallCount).toBe(1);
    await expectAllIn(bed, await bed.afterKill("a"));
  });

  const seeds = Array.from({ length: process.env.CFS_LONG === "1" ? 100 : 3 }, (_, at) => at + 1);
  test.for(seeds)("keeps and applies its leaders' log, whenever loans end: seed %i", async (seed) => {
    const random = seededRandom(seed);
    const below = (bound: number) => Math.floor(random.next() * bound);
    const bed = await new Bed().open();
    const sizes = () => Array.from({ length: 1 + below(2) }, () => [0, 0, 1, 3990, 4096, below(20_000)][below(6)]);
    const send = (chosen: Group[], sizesOf = sizes) =>
      bed.leader.send(
        2,
        chosen.flatMap((group) => bed.items(group, sizesOf())),
      );
    for (let step = 0; step < 400; step++) {
      send([[2], [2], [3], groups][below(4)]);
      await (below(2) === 0 ? bed.settle() : nextTurn());
      if (below(6) === 0) bed.tick();
      if (below(5) === 0) bed.committed = { ...bed.acknowledged };
      if (step === 300 && seed % 2 === 0) bed.log.dropDrive("b".repeat(32), new CfsError("IO", "it has failed"));
      if (below(40) > 0) continue;
      bed.term++;
      for (const group of groups) bed.sent[group].length = bed.acknowledged[group] = bed.committed[group];
      send(groups);
    }
    await bed.settle();
    bed.committed = { ...bed.acknowledged };
    send(groups, () => []);
    for (const group of groups) await expect.poll(() => bed.applied[group]).toEqual(bed.sent[group].map(({ text }) => text));
    await expectAllIn(bed, bed.log);
    expect(bed.log.statistics.journal.nativeCount).toBeGreaterThan(20);
    await bed.driver.close();
    await bed.log.close();
    await expectAllIn(bed, await bed.afterKill("a"));
  });
});
