import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Readable } from "node:stream";
import { Command } from "commander";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Ui } from "../output/output.ts";
import { handOverKey, keyFileOption, keyForNewTier } from "./tier-key.ts";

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

test("on a terminal, a tier gets its key only after a person has taken it", async () => {
  const notes: string[] = [];
  const ui = { note: (line: string) => void notes.push(line), signal: new AbortController().signal } as Ui;
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, "stderr", "get").mockReturnValue({ isTTY: true, write: () => true, on: () => undefined } as never);
  const answer = (text: string, isTTY = true) => {
    vi.spyOn(process, "stdin", "get").mockReturnValue(Object.assign(Readable.from([`${text}\n`]), { isTTY }) as never);
    return handOverKey("the-key", {}, ui);
  };
  await expect(answer("")).rejects.toMatchObject({ code: "INTERRUPTED" });
  expect(notes.join()).toContain("the-key");
  expect([await answer("yes"), await answer("yes", false)]).toEqual([true, false]);
});

test("a key file has a limit", async () => {
  await expect(keyForNewTier("/dev/zero")).rejects.toThrow("the limit of a key file");
});
