/** Which drives a start takes, after the drives a and b were replaced by c and d. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { registryName, registryText } from "./drive-registry.ts";
import type { DriveRegistry } from "./drive-registry.ts";
import { presentDrives } from "./present-drives.ts";

interface Case {
  readonly there: string;
  readonly named?: string;
  readonly isNoted?: true;
  /** These belong to another server now. */
  readonly foreign?: string;
}

test.each<[string, Case, string]>([
  ["the note leads from pulled disks to the new ones", { there: "cd", isNoted: true }, "cd"],
  ["without a note, the old disks lead to them", { there: "abcd" }, "cd"],
  ["also the oldest one alone, whose registry has b as a member", { there: "acd" }, "cd"],
  ["a missing successor is still needed", { there: "c", isNoted: true }, "cd"],
  ["a removed drive does not stand in for its successors", { there: "ab", isNoted: true }, "cd"],
  ["beside a named member, a later drive may be missing", { there: "c", named: "ac" }, "c"],
  ["the drives of another server stay its own", { there: "abcd", foreign: "ab", isNoted: true }, "ab"],
  ["empty directories without a note stay as they are", { there: "cd" }, "ab"],
])("%s", async (_, { there, named = "ab", isNoted, foreign = "" }, wanted) => {
  const base = mkdtempSync(join(tmpdir(), "cfs-present-"));
  onTestFinished(() => rmSync(base, { recursive: true }));
  const registry = (sequence: number, members: string, removed: string): DriveRegistry => ({
    sequence,
    nodeId: "node",
    drives: (members + removed)
      .split("")
      .map((name) => ({ driveId: name, path: join(base, name), state: removed.includes(name) ? "removed" : "member" })),
  });
  const newest = registry(5, "cd", "ab");
  const stored: Readonly<Record<string, DriveRegistry>> = { a: registry(2, "abc", ""), b: registry(4, "bcd", "a"), c: newest, d: newest };
  for (const name of there) {
    const isForeign = foreign.includes(name);
    mkdirSync(join(base, name));
    writeFileSync(join(base, name, "identity.json"), JSON.stringify({ nodeId: isForeign ? "other" : "node", driveId: name }));
    if (!isForeign) writeFileSync(join(base, name, registryName), registryText(stored[name] ?? newest));
  }
  const paths = named.split("").map((name) => join(base, name));
  expect((await presentDrives(paths, isNoted ? newest : null)).map((path) => basename(path)).join("")).toBe(wanted);
});
