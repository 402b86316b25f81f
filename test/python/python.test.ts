/**
 * Needs root, to become another user, and no FUSE. Installs the wheel outside the checkout, and
 * runs python/tests on it. With CFS_LONG, micromamba brings PyTorch for the example of the manual.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePort, programArguments, run } from "@cfs/testkit";
import { expect, test } from "vitest";
import { wheel } from "../../scripts/package/wheel.ts";
import { Site } from "../nfs/site.ts";
import { isLong } from "../settings.ts";

const root = join(import.meta.dirname, "../..");
const timeoutMs = 900_000;
const isRoot = process.getuid?.() === 0;
if (!isRoot) console.warn("skipped: the tests of the Python library need root");

async function must(program: string, args: readonly string[], env: NodeJS.ProcessEnv = process.env): Promise<string> {
  const { code, stdout, stderr } = await run(program, args, { env, timeoutMs });
  expect(code, stdout + stderr).toBe(0);
  return stdout;
}

async function pytest(environment: string, ...chosen: string[]): Promise<string> {
  await using site = new Site();
  const [python, installed, program] = [join(environment, "bin/python"), site.directory("installed"), join(site.base, "cfs")];
  const file = join(site.base, wheel(site.base, "1.2.3"));
  await must(python, ["-m", "pip", "install", "--no-index", "--no-deps", "--target", installed, file]);
  expect(existsSync(join(installed, "cfs_fsspec/py.typed"))).toBe(true);
  const words = [process.execPath, ...programArguments([])].map((word) => `'${word.replaceAll("'", String.raw`'\''`)}'`);
  writeFileSync(program, `#!/bin/sh\nexec ${words.join(" ")} "$@"\n`, { mode: 0o755 });
  const env = {
    ...site.env,
    TMPDIR: site.base,
    PYTHONPATH: installed,
    CFS_PROGRAM: program,
    CFS_TEST_NODE: process.execPath,
    CFS_TEST_PORT: `${await freePort()}`,
  };
  return await must(python, ["-m", "pytest", "-q", "--tb=short", "-p", "no:cacheprovider", join(root, "python/tests"), ...chosen], env);
}

test.runIf(isRoot)("fsspec's own tests, pandas, pyarrow, forks and kills", { timeout: timeoutMs }, async () => {
  expect(await pytest(join(root, ".toolchain/python-users"), "-k", "not test_manual")).toMatch(/\d{3} passed, 1 deselected/);
});

test.runIf(isRoot)("URLs, puts and transactions with the oldest fsspec that the wheel allows", { timeout: timeoutMs }, async () => {
  const chosen = "(test_urls or test_drafts or block_cache) and not without_its_scheme";
  expect(await pytest(join(root, ".toolchain/python-oldest"), "-k", chosen)).toMatch(/\d{2} passed/);
});

test.runIf(isRoot && isLong)("a PyTorch loader reads three epochs, and a checkpoint comes back", { timeout: timeoutMs }, async () => {
  const environment = join(root, ".toolchain/pytorch");
  const packages = ["python=3.13", "pytorch-cpu=2.14.1", "pip", "pytest"];
  if (!existsSync(join(environment, "bin/pytest")))
    await must("micromamba", ["create", "--yes", "--no-pyc", "--prefix", environment, "--channel", "conda-forge", ...packages]);
  expect(await pytest(environment, "-k", "test_manual")).toContain("1 passed");
});
