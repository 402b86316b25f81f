/** Needs root. RocksDB itself meets a full drive, in its write-ahead log and in a flush. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock } from "@cfs/core";
import { MirroredKv } from "@cfs/storage";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("a full state store") !== null).each([100_000, 1_500_000])("a batch of %i bytes waits for space", async (count) => {
  const drive = await mkdtemp(join(tmpdir(), "cfs-full-state-"));
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=32M", "tmpfs", drive]);
  onTestFinished(async () => {
    execFileSync("umount", ["-l", drive]);
    await rm(drive, { recursive: true });
  });
  const [warn, listener] = [vi.fn<() => void>(), { onMemberFailed: vi.fn<() => void>(), onResync: vi.fn<() => void>() }];
  const open = () => MirroredKv.open({ clock: systemClock(), log: { ...silentLogger, warn } }, [`${drive}/kv`], listener, { storeId: "a" });
  const [before, after] = [randomBytes(count), randomBytes(count)];
  await using kv = await open();
  kv.write([{ key: "before", value: before }]);
  await kv.flush({ sync: true });

  await expect(writeFile(`${drive}/others`, Buffer.alloc(32 << 20))).rejects.toThrow("ENOSPC");
  kv.write([{ key: "after", value: after }]);
  const flushed = kv.flush({ sync: true });
  await expect.poll(() => warn.mock.calls.join(), { timeout: 20_000 }).toContain("no space");
  expect(before.equals(kv.get("before"))).toBe(true);
  await rm(`${drive}/others`);
  await flushed;
  await kv.close();

  await using again = await open();
  expect([before.equals(again.get("before")), after.equals(again.get("after")), listener.onMemberFailed.mock.calls]).toEqual([
    true,
    true,
    [],
  ]);
});
