/**
 * What an append of the group log costs beside a record of the journal below it: 1, 16 and 256
 * small entries, and entries with payloads.
 *
 *   node --conditions=cfs-source packages/replication/src/group-log/group-log.bench.ts [directory]
 *   [copies]
 *
 * One group, and the next append begins when the one before is durable, as the shard driver does
 * it. CPU is of the whole process.
 */
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { silentLogger } from "@cfs/core";
import { scriptClock as clock } from "@cfs/core/testing";
import { noUpdate } from "../group-log.ts";
import { crc32c } from "@cfs/native";

import { Journal, RingIo } from "@cfs/storage";
import type { JournalDrive } from "@cfs/storage";
import { FileGroupLog } from "./group-log.ts";

const random = { next: Math.random, bytes: (target: Uint8Array): Uint8Array => (target.set(randomBytes(target.length)), target) };
const ids = { clusterId: "c".repeat(32), nodeId: "a".repeat(32) };
const copies = Number(process.argv[3] ?? 3);

interface Subject {
  /** Makes so many entries durable. */
  append(count: number): Promise<void>;
  /** Lets old files go. */
  tidy(): Promise<void>;
  close(): Promise<void>;
}

interface Shape {
  readonly dataBytes: number;
  readonly payloadBytes: number;
}

async function openJournal(io: RingIo, drives: readonly JournalDrive[], shape: Shape): Promise<Subject> {
  let wanted = 0;
  let resolve: () => void = () => undefined;
  const listener = {
    onDurable: (index: number) => void (index >= wanted && resolve()),
    onDriveFailed: () => undefined,
    onBroken: (error: Error) => console.log("broken", error.message),
  };
  const journal = await Journal.open({ io, crc32c, clock, random, log: silentLogger }, drives, listener, { ...ids, appliedIndex: 0 });
  const head = randomBytes(shape.dataBytes);
  const payload = shape.payloadBytes === 0 ? [] : [randomBytes(shape.payloadBytes)];
  return {
    append: (count) => {
      for (let at = 0; at < count; at++) wanted = journal.append(head, payload).index;
      return new Promise((done) => (resolve = done));
    },
    tidy: async () => void (await journal.retire(journal.durableIndex - 1, () => false)),
    close: () => journal.close(),
  };
}

async function openGroupLog(io: RingIo, drives: readonly JournalDrive[], shape: Shape): Promise<Subject> {
  const log = await FileGroupLog.open({ io, crc32c, clock, random, logger: silentLogger }, { ...ids, drives });
  const configuration = { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false };
  await log.append([{ ...noUpdate, group: 1, snapshot: { how: "installed", meta: { index: 0, term: 0, configuration } } }]);
  const data = randomBytes(shape.dataBytes);
  const bytes = randomBytes(shape.payloadBytes);
  let index = 0;
  return {
    append: (count) => {
      const entries = Array.from({ length: count }, () => ({ index: ++index, term: 1, kind: 1 as const, data }));
      const payloads = shape.payloadBytes === 0 ? [] : entries.map((entry) => ({ index: entry.index, term: 1, bytes }));
      return log.append([{ ...noUpdate, group: 1, hardState: { term: 1, vote: 1, commit: index - count }, entries, payloads }]);
    },
    tidy: async () => {
      await log.append([{ ...noUpdate, group: 1, snapshot: { how: "compacted", meta: { index: index - 1, term: 1, configuration } } }]);
      await log.reclaim(() => false);
    },
    close: () => log.close(),
  };
}

async function measure(
  name: string,
  root: string,
  open: typeof openJournal,
  shape: Shape,
  perAppend: number,
  count: number,
): Promise<void> {
  const io = await RingIo.open({ poolBytes: 192 << 20 });
  const drives = [];
  for (let number = 0; number < copies; number++) {
    drives.push({ driveId: randomBytes(16).toString("hex"), path: await mkdtemp(join(root, `d${number}-`)) });
  }
  const subject = await open(io, drives, shape);
  const took: number[] = [];
  const round = async (): Promise<void> => {
    for (let at = 0; at < count; at++) {
      const begin = performance.now();
      await subject.append(perAppend);
      took.push(performance.now() - begin);
      if (at % Math.ceil(count / 8) === 0) await subject.tidy();
    }
  };
  await round();
  took.length = 0;
  const { user, system } = process.cpuUsage();
  const begin = performance.now();
  await round();
  const seconds = (performance.now() - begin) / 1000;
  const now = process.cpuUsage();
  const cpuUs = now.user + now.system - user - system;
  const entries = count * perAppend;
  const mebibytes = (entries * (shape.dataBytes + shape.payloadBytes)) / 2 ** 20;
  took.sort((a, b) => a - b);
  console.log(
    `${name.padEnd(9)} ${String(perAppend).padStart(3)} × ${shape.dataBytes} + ${shape.payloadBytes} B: p50 ${Math.round((took[count >> 1] as number) * 1000)} us, ` +
      `${Math.round(entries / seconds)} entries/s, CPU ${(cpuUs / count).toFixed(0)} us per append, ${(cpuUs / entries).toFixed(1)} per entry, ` +
      `${(mebibytes / (cpuUs / 1e6)).toFixed(0)} MiB per CPU second`,
  );
  await subject.close();
  await io.shutDown();
  for (const { path } of drives) await rm(path, { recursive: true });
}

const root = process.argv[2] ?? (await mkdtemp(join(tmpdir(), "cfs-group-log-bench-")));
await mkdir(root, { recursive: true });
console.log(`${copies} copies on ${root}`);
const cases = [
  [{ dataBytes: 300, payloadBytes: 0 }, 1, 8000],
  [{ dataBytes: 300, payloadBytes: 0 }, 16, 8000],
  [{ dataBytes: 300, payloadBytes: 0 }, 256, 2000],
  [{ dataBytes: 200, payloadBytes: 4096 }, 16, 1500],
  [{ dataBytes: 200, payloadBytes: 256 << 10 }, 4, 300],
] as const;
for (const [shape, perAppend, count] of cases) {
  await measure("journal", root, openJournal, shape, perAppend, count);
  await measure("group log", root, openGroupLog, shape, perAppend, count);
}
if (process.argv[2] === undefined) await rm(root, { recursive: true });
