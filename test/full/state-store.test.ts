/** Needs root. The state meets a full drive: in its write-ahead log, a flush and a value file. */
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { mkdtemp, rm, statfs, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { silentLogger, systemClock } from "@cfs/core";
import { MirroredKv } from "@cfs/storage";
import { expect, onTestFinished, test, vi } from "vitest";
import { whySkipped } from "../settings.ts";

const isSkipped = whySkipped("a full state store") !== null;
const valueRuleOf = () => ({ keyOffset: 0, keyByte: "F".charCodeAt(0), valueBytesMin: 512 });

async function driveOf(mebibytes: number): Promise<string> {
  const drive = await mkdtemp(join(tmpdir(), "cfs-full-state-"));
  execFileSync("mount", ["-t", "tmpfs", "-o", `size=${mebibytes}M`, "tmpfs", drive]);
  onTestFinished(async () => {
    execFileSync("umount", ["-l", drive]);
    await rm(drive, { recursive: true });
  });
  return drive;
}

test.skipIf(isSkipped).each([
  [100_000, "I"],
  [1_500_000, "I"],
  [100_000, "F"],
])("a batch of %i bytes in a record %s waits for space", async (count, kind) => {
  const drive = await driveOf(32);
  const [warn, listener] = [vi.fn<() => void>(), { onMemberFailed: vi.fn<() => void>(), onResync: vi.fn<() => void>() }];
  const open = () =>
    MirroredKv.open({ clock: systemClock(), log: { ...silentLogger, warn } }, [`${drive}/kv`], listener, { storeId: "a", valueRuleOf });
  const [before, after] = [randomBytes(count), randomBytes(count)];
  await using kv = await open();
  kv.write([{ key: `${kind} before`, value: before }]);
  await kv.flush({ sync: true });

  await expect(writeFile(`${drive}/others`, Buffer.alloc(32 << 20))).rejects.toThrow("ENOSPC");
  kv.write([{ key: `${kind} after`, value: after }]);
  const flushed = kv.flush({ sync: true });
  await expect.poll(() => warn.mock.calls.join(), { timeout: 20_000 }).toContain("no space");
  expect(before.equals(kv.get(`${kind} before`))).toBe(true);
  await rm(`${drive}/others`);
  await flushed;
  await kv.close();

  await using again = await open();
  expect([
    before.equals(again.get(`${kind} before`)),
    after.equals(again.get(`${kind} after`)),
    listener.onMemberFailed.mock.calls,
  ]).toEqual([true, true, []]);
});

test.skipIf(isSkipped)("deleting every third small file frees space on a drive with 7 MiB left", async () => {
  const drive = await driveOf(64);
  const freeMebibytes = (): Promise<number> => statfs(drive).then(({ bavail, bsize }) => (bavail * bsize) / 2 ** 20);
  const warn = vi.fn<() => void>();
  const parts = { clock: systemClock(), log: { ...silentLogger, warn } };
  await using kv = await MirroredKv.open(parts, [`${drive}/kv`], { onMemberFailed: warn, onResync: warn }, { storeId: "a", valueRuleOf });
  const files: { key: string; value: Buffer }[] = [];
  while ((await freeMebibytes()) > 7) {
    for (let count = 0; count < 50; count++) files.push({ key: `F${files.length}`, value: randomBytes(4096) });
    kv.write(files.slice(-50));
    await kv.flush({ sync: true });
  }
  kv.write(files.filter((_, at) => at % 3 === 0).map(({ key }) => ({ key, value: null })));
  await expect.poll(freeMebibytes, { timeout: 20_000 }).toBeGreaterThan(19);
  expect(files.filter(({ key, value }, at) => at % 3 !== 0 && !value.equals(kv.get(key)))).toHaveLength(0);
  expect(warn).not.toHaveBeenCalled();
});
