/**
 * Data threads move the streams of a mount. A reader sees each change that returned before its
 * read, and outlives the worker. Needs root and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { constants, open, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { queryMount } from "@cfs/mount";
import type { MountStatus } from "@cfs/mount";
import { withNodes } from "@cfs/testkit";
import { describe, expect, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("data threads of a mount");
const mebi = 1 << 20;
const patiently = { timeout: 60_000, interval: 100 };

async function statusOf(mountpoint: string): Promise<MountStatus> {
  const answer = await queryMount({ mountpoint, options: "user_id=0" });
  return "status" in answer ? answer.status : expect.unreachable("the mount answers");
}

/** Reads the file once. `during` runs in the middle. Returns the MiB that differ. */
async function differences(path: string, flags: number, expected: Buffer, during?: () => Promise<unknown>): Promise<number[]> {
  await using file = await open(path, constants.O_RDONLY | flags);
  const [buffer, wrong] = [Buffer.alloc(mebi), [] as number[]];
  for (let at = 0; at < expected.length; at += mebi) {
    if (at === 24 * mebi) await during?.();
    const { bytesRead } = await file.read(buffer, 0, mebi, at);
    if (!buffer.subarray(0, bytesRead).equals(expected.subarray(at, at + mebi))) wrong.push(at / mebi);
  }
  return wrong;
}

describe.skipIf(reason !== null)("a mount with three data threads", () => {
  test("starts them with its first stream, and reads right through changes and kills", { timeout: 300_000 }, async () => {
    vi.stubEnv("CFS_DATA_THREADS", "3");
    await withNodes({ host: "127.0.0.2", serverFlags: ["--shards", "4"] }, async (cluster) => {
      const [here, there] = [await cluster.mount("here"), await cluster.mount("there")];
      const [own, other] = [join(here.path, "file"), join(there.path, "file")];
      const expected = randomBytes(56 * mebi + 123).fill(randomBytes(999), 30 * mebi, 41 * mebi);
      expect((await statusOf(here.path)).dataThreads).toEqual({
        limit: 3,
        cpuSeconds: [],
        connections: 0,
        fetchedBytes: 0,
        pushedBytes: 0,
      });
      const isPushed = async (): Promise<boolean> => {
        await writeFile(other, expected, { flush: true });
        return ((await statusOf(there.path)).dataThreads?.pushedBytes ?? 0) > 16 * mebi;
      };
      await vi.waitUntil(isPushed, patiently);

      let offset = 25 * mebi;
      /** It lies in what the reader has fetched ahead. It also empties the page cache. */
      const change = async (path: string): Promise<void> => {
        offset += mebi;
        await using file = await open(path, "r+");
        randomBytes(100).copy(expected, offset);
        await file.write(expected, offset, 100, offset);
      };
      for (const flags of [0, constants.O_DIRECT]) {
        const isStreamed = async (): Promise<boolean> => {
          await change(other);
          offset -= mebi;
          const before = await statusOf(here.path);
          expect(await differences(own, flags, expected)).toEqual([]);
          const { nativeReadBytes = 0, dataThreads } = await statusOf(here.path);
          const fetchedBytes = (dataThreads?.fetchedBytes ?? 0) - (before.dataThreads?.fetchedBytes ?? 0);
          return (
            Math.min(nativeReadBytes - (before.nativeReadBytes ?? 0), fetchedBytes) > 16 * mebi && dataThreads?.cpuSeconds.length === 3
          );
        };
        await vi.waitUntil(isStreamed, patiently);
        const kill = async (): Promise<boolean> => process.kill((await statusOf(here.path)).workerPid ?? expect.unreachable(), "SIGKILL");
        for (const during of [() => change(other), () => change(own), kill]) {
          await change(other);
          expect(await differences(own, flags, expected, during)).toEqual([]);
        }
      }
    });
  });
});
