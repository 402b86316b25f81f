/** Which requests wait for the servers. The programs are `sh` under other names. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { constants, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { CfsError, rootInode } from "@cfs/core";
import type { Caller, Vfs } from "@cfs/vfs";
import { expect, onTestFinished, test } from "vitest";
import { withSyncingPrograms } from "./syncing-programs.ts";

const { O_DIRECTORY, O_NONBLOCK } = constants;

async function callerNamed(name: string, ...words: string[]): Promise<Caller> {
  const folder = mkdtempSync(join(tmpdir(), "cfs-programs-"));
  symlinkSync("/bin/sh", join(folder, name));
  const child = spawn(join(folder, name), ["-c", "echo; read -r line", ...words]);
  onTestFinished(() => {
    child.kill();
    rmSync(folder, { recursive: true });
  });
  await once(child.stdout, "data");
  return { uid: 0, gid: 0, pid: child.pid ?? 0, groups: null };
}

function bench(): { vfs: Vfs; durable: PromiseWithResolvers<void>; released: number[] } {
  const [durable, released] = [Promise.withResolvers<void>(), [] as number[]];
  const [open, wait, release] = [() => ({ handle: 7 }), () => durable.promise, (handle: number) => released.push(handle)];
  const inner = { open, openDirectory: open, statistics: () => ({}), syncAll: wait, whenDurable: wait, release, releaseDirectory: release };
  const vfs = withSyncingPrograms({ vfs: inner as unknown as Vfs, clock: { monotonicMs: () => 0 }, writeBack: () => Promise.resolve() });
  return { vfs, durable, released };
}

const calls = {
  open: (vfs: Vfs, caller: Caller) => vfs.open(rootInode, O_NONBLOCK, caller),
  "open of a directory": (vfs: Vfs, caller: Caller) => vfs.openDirectory(rootInode, O_NONBLOCK, caller),
  opendir: (vfs: Vfs, caller: Caller) => vfs.openDirectory(rootInode, O_NONBLOCK | O_DIRECTORY, caller),
  statfs: (vfs: Vfs, { pid }: Caller) => vfs.statistics(rootInode, pid),
};

test.each<[string, keyof typeof calls, boolean]>([
  ["sync -f", "open", true],
  ["sync --file-system", "open of a directory", true],
  ["umount", "statfs", true],
  ["sync -f", "opendir", false],
  ["sync file", "open", false],
  ["tar -f", "open", false],
  ["df", "statfs", false],
])("of `%s`, the call %s waits: %s", async (line, call, waits) => {
  const [name = "", ...words] = line.split(" ");
  const { vfs, durable } = bench();
  const answer = Promise.resolve<unknown>(calls[call](vfs, await callerNamed(name, ...words)));
  expect(await Promise.race([answer.then(() => false), setImmediate(true)])).toBe(waits);
  durable.resolve();
  await answer;
});

test("`sync -f` hears of a change that has failed, and its file is closed", async () => {
  const { vfs, durable, released } = bench();
  const answer = calls["open of a directory"](vfs, await callerNamed("sync", "-f"));
  await setImmediate();
  durable.reject(new CfsError("NO_SPACE", "a write was not stored"));
  await expect(answer).rejects.toMatchObject({ code: "NO_SPACE" });
  expect(released).toEqual([7]);
});
