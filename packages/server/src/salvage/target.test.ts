/** When a salvage must not keep the files of an earlier run. */
import files, { mkdtempDisposable, writeFile } from "node:fs/promises";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errnoByCode } from "@cfs/core";
import { FileBatch } from "@cfs/native/files";
import { expect, onTestFinished, test, vi } from "vitest";
import { Target } from "./target.ts";

async function run(path: string, work?: (target: Target) => Promise<unknown>): Promise<boolean> {
  await using target = await Target.create(path, [], () => undefined);
  await target.begin("the same drives");
  await writeFile(join(path, "file"), "");
  await work?.(target);
  return target.isResumed;
}

test.each([
  ["sync", "NO_SPACE", false],
  ["write", "IO", false],
  ["write", "NO_SPACE", true],
] as const)("after a %s that fails with %s, it goes on: %s", async (step, code, goesOn) => {
  await using to = await mkdtempDisposable(join(tmpdir(), "cfs-target-"));
  vi.spyOn(FileBatch.prototype, "run").mockResolvedValueOnce([-errnoByCode[code]] as never);
  await expect(run(to.path, (target) => (step === "sync" ? target.finish() : target.makeParents("a/b")))).rejects.toThrow(code);
  expect(await run(to.path).catch(() => false)).toBe(goesOn);
});

test("a disk that was unplugged may have lost data", async () => {
  await using to = await mkdtempDisposable(join(tmpdir(), "cfs-target-"));
  await run(to.path);
  const { stat } = files;
  const spy = vi
    .spyOn(files, "stat")
    .mockImplementation((path, options) => stat(String(path).startsWith("/sys/") ? to.path : path, options));
  syncBuiltinESMExports();
  onTestFinished(() => {
    spy.mockRestore();
    syncBuiltinESMExports();
  });
  await expect(run(to.path)).rejects.toThrow("attached again");
});
