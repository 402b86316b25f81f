import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Command } from "commander";
import { expect, onTestFinished, test, vi } from "vitest";
import { keyFileOption, keyForNewTier } from "./tier-key.ts";

test("--key-file=~/… is in the home, unless a directory called ~ has the key", () => {
  const [base, before] = [mkdtempSync(join(tmpdir(), "cfs-key-")), process.cwd()];
  onTestFinished(() => {
    process.chdir(before);
    vi.unstubAllEnvs();
    rmSync(base, { recursive: true });
  });
  process.chdir(base);
  vi.stubEnv("HOME", join(base, "home"));
  const command = new Command().exitOverride().configureOutput({ writeErr: () => undefined });
  command.addOption(keyFileOption());
  const read = (): unknown => command.parse(["--key-file=~/cfs.key"], { from: "user" }).opts()["keyFile"];
  expect(read()).toBe(join(base, "home/cfs.key"));
  mkdirSync(join(base, "~"));
  writeFileSync(join(base, "~/cfs.key"), "key");
  expect(read).toThrow("~/cfs.key, which holds data");
});

test("a key file has a limit", async () => {
  await expect(keyForNewTier("/dev/zero")).rejects.toThrow("the limit of a key file");
});
