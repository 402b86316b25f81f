/**
 * A mount writes to and reads from the nodes that store the data. It gets the right bytes after
 * changes, from damaged places, and while a node is frozen. Needs root and /dev/fuse.
 */
import { randomBytes, randomInt } from "node:crypto";
import { constants, open, readdir, stat, writeFile } from "node:fs/promises";
import type { FileHandle } from "node:fs/promises";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import { withNodes } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";
import { makeInFirstShard } from "./first-shard.ts";

const reason = whySkipped("direct reads from several servers");
const mebi = 1 << 20;

/** Random bytes, with stretches that compress. */
function content(lengthBytes: number): Buffer {
  const bytes = randomBytes(lengthBytes);
  for (let at = 300_000; at + 400_000 < lengthBytes; at += 1_500_000) bytes.fill(randomBytes(999), at, at + 400_000);
  return bytes;
}

/** Reads everything and some odd ranges. Returns the offsets of those that differ. */
async function differences(file: FileHandle, expected: Buffer): Promise<number[]> {
  const whole = Array.from({ length: Math.ceil(expected.length / mebi) }, (_, at) => [at * mebi, mebi] as const);
  const odd = Array.from({ length: 40 }, (_, at) => [randomInt(expected.length), 1 + randomInt(2 << (at % 20))] as const);
  const wrong: number[] = [];
  for (const [offset, length] of [...whole, ...odd]) {
    const { buffer, bytesRead } = await file.read(Buffer.alloc(length), 0, length, offset);
    if (!buffer.subarray(0, bytesRead).equals(expected.subarray(offset, offset + length))) wrong.push(offset);
  }
  return wrong;
}

async function directBytes(mountpoint: string, kind: "directReadBytes" | "directWriteBytes" | "nativeReadBytes"): Promise<number> {
  const answer = await queryMount({ mountpoint, options: "user_id=0" });
  return "status" in answer ? (answer.status[kind] ?? 0) : 0;
}

/** Reads around the offset until native code has answered some of these reads. */
async function readNatively(mountpoint: string, file: FileHandle, expected: Buffer, offset: number): Promise<void> {
  const beforeBytes = await directBytes(mountpoint, "nativeReadBytes");
  const isNative = async (): Promise<boolean> => {
    await readAround(file, expected, offset);
    return (await directBytes(mountpoint, "nativeReadBytes")) > beforeBytes;
  };
  await vi.waitUntil(isNative, { timeout: 60_000, interval: 1 });
  await readAround(file, expected, offset);
}

async function readAround(file: FileHandle, expected: Buffer, offset: number): Promise<void> {
  for (const at of [offset, ...Array.from({ length: 20 }, () => offset + randomInt(100_000))]) {
    const { buffer } = await file.read(Buffer.alloc(4096), 0, 4096, at);
    expect(buffer.equals(expected.subarray(at, at + 4096)), `at ${at}`).toBe(true);
  }
}

/** Its places read as zeros afterwards, as those of fragments that have moved do. */
async function emptyContainers(node: TestNode): Promise<void> {
  for (const directory of node.data.map((drive) => join(drive, "segments"))) {
    for (const name of (await readdir(directory)).filter((one) => /^c\d+\.cfs$/.test(one))) {
      const path = join(directory, name);
      await writeFile(path, Buffer.alloc(Math.min((await stat(path)).size, 16 * mebi)), { flag: "r+", flush: true });
    }
  }
}

describe.skipIf(reason !== null)("direct reads from three servers", () => {
  test("give the latest bytes, whatever happens to the file and its places", { timeout: 170_000 }, async () => {
    await withNodes({ host: "127.0.0.2", serverFlags: ["--shards", "4"] }, async (cluster) => {
      const [here, there] = [await cluster.mount("here"), await cluster.mount("there")];
      await makeInFirstShard(here.path, "file");
      // It is long enough for the read-ahead.
      const expected = content(25 * mebi + 123);
      // After a slow start the mount sends its writes to the serving node for a while.
      const write = async (): Promise<number> => {
        await writeFile(join(here.path, "file"), expected, { flush: true });
        return directBytes(here.path, "directWriteBytes");
      };
      await expect.poll(write, { timeout: 60_000, interval: 1_000 }).toBeGreaterThan(expected.length / 2);
      await using file = await open(join(here.path, "file"), constants.O_RDWR | constants.O_DIRECT);
      await using other = await open(join(there.path, "file"), "r+");
      const change = async (by: FileHandle, offset: number, length: number): Promise<void> => {
        content(length).copy(expected, offset);
        await by.write(expected, offset, length, offset);
      };
      // The same holds for reads. Wrong bytes fail at once.
      const readsDirectly = async (): Promise<boolean> => {
        const beforeBytes = await directBytes(here.path, "directReadBytes");
        expect(await differences(file, expected)).toEqual([]);
        return (await directBytes(here.path, "directReadBytes")) - beforeBytes > expected.length / 2;
      };
      await vi.waitUntil(readsDirectly, { timeout: 60_000, interval: 1_000 });

      for (const [round, by] of [file, file, other, other].entries()) {
        await change(by, (1 + 3 * round) * mebi + 17, round % 2 === 0 ? 2 * mebi : 100);
        expect(await differences(file, expected), `after change ${round}`).toEqual([]);
      }

      // No stretch that compresses is near these offsets.
      for (const [round, by] of [file, other].entries()) {
        const offset = 20_700_000 + round * 1_500_000;
        await readNatively(here.path, file, expected, offset);
        await change(by, offset, 100);
        await readAround(file, expected, offset);
      }

      // The first reads make the mount fetch the bytes that then change.
      for (const by of [file, other]) {
        for (let at = 0; at < 17; at++) await file.read(Buffer.alloc(mebi), 0, mebi, at * mebi);
        await change(by, 17 * mebi, 100);
        expect((await file.read(Buffer.alloc(100), 0, 100, 17 * mebi)).buffer).toEqual(expected.subarray(17 * mebi, 17 * mebi + 100));
      }

      const serving = await cluster.serving();
      const node = cluster.nodes.find((one) => one !== serving) ?? expect.unreachable("there are three nodes");
      await readNatively(here.path, file, expected, 23_700_000);
      node.signal("SIGSTOP");
      await readAround(file, expected, 23_700_000);
      const beganMs = performance.now();
      expect(await differences(file, expected)).toEqual([]);
      const readMs = performance.now();
      await change(file, 0, 8 * mebi);
      await file.sync();
      console.log(
        `with a frozen node: read in ${Math.round(readMs - beganMs)} ms, written in ${Math.round(performance.now() - readMs)} ms`,
      );
      node.signal("SIGCONT");
      expect(await differences(file, expected)).toEqual([]);

      await emptyContainers(node);
      await using fresh = await open(join(there.path, "file"), constants.O_RDONLY | constants.O_DIRECT);
      for (const by of [file, fresh]) expect(await differences(by, expected)).toEqual([]);
    });
  });

  test("outlive the worker of the mount, and the server that it was told", { timeout: 600_000 }, async () => {
    await withNodes({ host: "127.0.0.2", serverFlags: ["--shards", "4"] }, async (cluster) => {
      const [mount, expected] = [await cluster.mount(), randomBytes(8 * mebi)];
      await makeInFirstShard(mount.path, "file");
      await writeFile(join(mount.path, "file"), expected);
      process.kill(mount.workerPid, "SIGKILL");
      await using file = await open(join(mount.path, "file"), constants.O_RDONLY | constants.O_DIRECT);
      await readNatively(mount.path, file, expected, mebi);
      const readers = [0, 1, 2, 3].map((at) => readAround(file, expected, mebi + at));
      await file.read(Buffer.alloc(4096), 0, 4096, mebi);
      process.kill(mount.workerPid, "SIGKILL");
      await Promise.all([...readers, cluster.nodes[0]?.end("SIGKILL")]);
      expect(await differences(file, expected)).toEqual([]);
    });
  });
});
