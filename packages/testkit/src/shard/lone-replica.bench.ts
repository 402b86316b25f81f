/**
 * One replica on a lone node, through the real driver and the real log on three copies: what a
 * proposal costs.
 *
 *   node --conditions=cfs-source packages/testkit/src/shard/lone-replica.bench.ts [directory]
 */
import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { silentLogger } from "@cfs/core";
import { scriptClock as clock } from "@cfs/core/testing";
import { FileGroupLog, MultiRaft } from "@cfs/replication";
import { crc32c } from "@cfs/native";
import { RingIo } from "@cfs/storage";

import { CountingMachine } from "./counting-machine.ts";

const random = { next: Math.random, bytes: (target: Uint8Array): Uint8Array => (target.set(randomBytes(target.length)), target) };

async function proposals(root: string, window: number, count: number, payloadBytes: number): Promise<void> {
  const io = await RingIo.open({ poolBytes: 192 << 20 });
  const drives = [];
  for (let at = 0; at < 3; at++) drives.push({ driveId: randomBytes(16).toString("hex"), path: await mkdtemp(join(root, `d${at}-`)) });
  let writtenMs = 0;
  const log = await FileGroupLog.open(
    { io, crc32c, clock, random, logger: silentLogger },
    { drives, clusterId: "c0".repeat(16), nodeId: "a".repeat(32) },
    { onSynced: (milliseconds) => (writtenMs += milliseconds) },
  );
  const driver = await MultiRaft.open<number>({
    log,
    peers: { send: () => undefined },
    placement: { self: () => 1, peerOf: () => null },
    openMachine: async () => new CountingMachine(),
    clock,
    random,
    logger: silentLogger,
    crc32c,
    schedule: (run: () => void) => void setImmediate(run),
  });
  await driver.createGroup(1, { voters: [1], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false });
  driver.campaign(1);
  while (driver.status(1).role !== "leader") await new Promise((resolve) => setTimeout(resolve, 10));
  const command = new Uint8Array(300);
  const payload = payloadBytes === 0 ? null : new Uint8Array(randomBytes(payloadBytes));
  const round = async (total: number): Promise<void> => {
    let left = total;
    const worker = async (): Promise<void> => {
      while (left-- > 0) {
        await log.whenRoom();
        await driver.propose(1, command, payload);
      }
    };
    await Promise.all(Array.from({ length: window }, worker));
  };
  await round(count);
  const { frameCount } = log.statistics;
  const before = writtenMs;
  const cpu = process.cpuUsage();
  const begin = performance.now();
  await round(count);
  const ms = performance.now() - begin;
  const { user, system } = process.cpuUsage(cpu);
  const frames = log.statistics.frameCount - frameCount;
  console.log(
    `${window} under way, payload of ${payloadBytes} B: ${Math.round((count / ms) * 1000).toLocaleString("en")} proposals/s, ` +
      `CPU ${((user + system) / count).toFixed(1)} us each, ${(count / frames).toFixed(1)} a write; ` +
      `a write takes ${(((writtenMs - before) / frames) * 1000).toFixed(0)} us, a proposal ${((ms / count) * window * 1000).toFixed(0)} us`,
  );
  await driver.close();
  await log.close();
  await io.shutDown();
  for (const { path } of drives) await rm(path, { recursive: true });
}

const root = process.argv[2] ?? (await mkdtemp(join(tmpdir(), "cfs-lone-replica-")));
await mkdir(root, { recursive: true });
await proposals(root, 1, 10_000, 0);
await proposals(root, 16, 60_000, 0);
await proposals(root, 256, 300_000, 0);
await proposals(root, 1024, 300_000, 0);
await proposals(root, 16, 3_000, 64 << 10);
if (process.argv[2] === undefined) await rm(root, { recursive: true });
