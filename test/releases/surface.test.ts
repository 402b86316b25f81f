/** No name that programs may use disappears. Needs root, FUSE and namespaces. */
import { globSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { scriptArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { isLong, whySkipped } from "../settings.ts";

const here = import.meta.dirname;
/** protoc refused this name in two enums. No server has sent or accepted the value. */
const renamed = new Map([["grpc cfs.v1.Role.ROLE_UNKNOWN = 0", "grpc cfs.v1.Role.ROLE_UNSPECIFIED = 0"]]);
/** Names that no release has yet. */
const unreleased = "unreleased/surface.txt";

function namesIn(list: string): string[] {
  return readFileSync(join(here, list), "utf8").split("\n").filter(Boolean);
}

/** A new name fails only the run before a release, so a commit that adds one needs no list. */
function noteNew(names: readonly string[]): void {
  if (names.length === 0) return;
  const advice = `${names.length} names are in no list; record them: CFS_RECORD_NAMES=1 pnpm test:system test/releases/surface`;
  if (process.env["CFS_RECORD_NAMES"] === "1")
    writeFileSync(join(here, unreleased), `${[...namesIn(unreleased), ...names].toSorted().join("\n")}\n`);
  else if (isLong) expect(names, advice).toEqual([]);
  else console.warn(advice);
}

test.skipIf(whySkipped("the surface") !== null)("commands, flags, keys, fields, metrics, routes, calls and exports stay", async () => {
  await using site = new Site();
  await site.isolate();
  const today = await site.must(process.execPath, ...scriptArguments(join(here, "list-surface.ts"), [join(here, "../..")]));
  const names = new Set(today.split("\n").filter(Boolean));
  const lists = globSync("*/surface.txt", { cwd: here });
  const releases = ["6281954", "e887cd6e", "04833741", "83892ea5", "b2de595e"];
  expect(lists).toEqual(expect.arrayContaining([...releases.map((commit) => `${commit}/surface.txt`), unreleased]));
  for (const list of lists) {
    const lost = namesIn(list).filter((name) => !names.has(renamed.get(name) ?? name));
    expect.soft(lost, list).toEqual([]);
  }
  noteNew([...names.difference(new Set(lists.flatMap(namesIn)))]);
});
