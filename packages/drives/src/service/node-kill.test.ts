/**
 * Needs the addon (pnpm native) and a real directory. The process that has a drive is killed again
 * and again while fragments are stored there; whatever it acknowledged is there.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { randomFillSync } from "node:crypto";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { silentLogger, systemClock } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { NetworkTransport } from "@cfs/rpc";
import { BufferPool } from "@cfs/storage";
import type { FragmentDrive } from "@cfs/storage";
import { afterEach, beforeEach, expect, test } from "vitest";
import { RemoteNode } from "../remote/remote-node.ts";
import { clusterId, driveIds } from "../testing/node-bed.ts";
import { payloadPool } from "./payload-pool.ts";

const program = fileURLToPath(new URL("../testing/killed-node.ts", import.meta.url));
const fragmentBytes = 64 << 10;

interface Stored {
  readonly place: Awaited<ReturnType<FragmentDrive["store"]>>;
  readonly crc: number;
}

let directory = "";
let child: ChildProcess | null = null;
let errors = "";
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), "cfs-node-"));
});
afterEach(async () => {
  child?.kill("SIGKILL");
  await rm(directory, { recursive: true, force: true });
});

/** Resolves with the port when the process listens. */
async function begin(port: number): Promise<number> {
  const started = spawn(process.execPath, ["--conditions=cfs-source", program, directory, String(port)], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  child = started;
  started.stderr.on("data", (data: Buffer) => (errors += data.toString()));
  return new Promise((resolve, reject) => {
    started.stdout.on("data", (data: Buffer) => resolve(Number(data.toString().split(" ")[1])));
    started.once("close", () => reject(new Error(`the process ended: ${errors}`)));
  });
}

function kill(): Promise<void> {
  return new Promise((resolve) => {
    child?.once("close", () => resolve());
    child?.kill("SIGKILL");
  });
}

/** Stores fragments until the drive cannot be reached. */
async function write(drive: FragmentDrive, pool: BufferPool, stored: Stored[]): Promise<void> {
  const fragment = pool.take(fragmentBytes);
  try {
    for (;;) {
      randomFillSync(fragment);
      stored.push({ place: await drive.store(fragment), crc: crc32c(fragment) });
    }
  } catch (reason) {
    expect(reason).toMatchObject({ code: "UNREACHABLE" });
  } finally {
    pool.give(fragment);
  }
}

test("no acknowledged fragment is lost with a process that is killed", { timeout: 60_000 }, async () => {
  let port = await begin(0);
  const pool = BufferPool.onHeap(16 << 20);
  const clock = systemClock();
  const transport = new NetworkTransport({ clock, pool: payloadPool(pool) });
  const connect = (signal: AbortSignal) => transport.connect({ host: "127.0.0.1", port }, { timeoutMs: 2_000, signal });
  const node = new RemoteNode(
    { connect, pool, release: payloadPool(pool).release, crc32c, clock, logger: silentLogger },
    { node: 2, clusterId, term: 1 },
    () => undefined,
  );
  const drive = node.add({ index: 0, id: driveIds[0] ?? "" });
  await node.open();
  const stored: Stored[] = [];
  for (let round = 1; round <= 4; round++) {
    await expect.poll(() => drive.presence, { timeout: 10_000 }).toBe("here");
    const writers = [1, 2, 3, 4].map(() => write(drive, pool, stored));
    await expect.poll(() => stored.length, { timeout: 10_000 }).toBeGreaterThan(round * 30);
    await kill();
    await Promise.all(writers);
    port = await begin(port);
  }
  await expect.poll(() => drive.presence, { timeout: 10_000 }).toBe("here");
  const target = pool.take(fragmentBytes);
  for (const { place, crc } of stored) {
    await drive.read(place, 0, target);
    expect(crc32c(target)).toBe(crc);
  }
  pool.give(target);
  await node.close();
  pool.assertNoLeak();
  expect(errors).toBe("");
});
