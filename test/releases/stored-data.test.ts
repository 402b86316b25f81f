/** What earlier releases stored (fixture.sh) opens whole. Needs root, FUSE and namespaces. */
import { globSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { programArguments } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

/**
 * By command: `npm test` opens the main kinds of the last release, and `test:data` older drives.
 */
const patterns = {
  first: /^4b1b8cd8\/(bucket|cluster|nfs|pool|server|volumes)-killed\./,
  data: /\/(server|busy|devices|origin)-killed\.|^4b1b8cd8\/mount-|^b2de595e\/(bucket|cluster|nfs|pool|volumes)-killed\./,
};
const part = process.env["CFS_SYSTEM_TESTS"];

function isChosen(name: string): boolean {
  if (part === undefined) return true;
  if (patterns.first.test(name)) return part === "first";
  return part === "rest" || (part === "data" && patterns.data.test(name));
}

const archives = globSync("*/*.tar.gz", { cwd: import.meta.dirname })
  .filter(isChosen)
  .toSorted();

describe.skipIf(whySkipped("data of a release") !== null)("data of a release", () => {
  test.each(archives)("%s", async (name) => {
    const archive = join(import.meta.dirname, name);
    const kind = basename(name).replace(/-\w+\.tar\.gz$/, "");
    await using site = new Site();
    await site.isolate();
    const directory = site.directory("fixture");
    await site.must("tar", "--xattrs", "--xattrs-include=*", "--acls", "-C", directory, "-xf", archive);
    const script = join(import.meta.dirname, "fixture.sh");
    const found = await site.must("bash", script, "show", kind, directory, process.execPath, ...programArguments([]));
    expect(found).toBe(await readFile(join(dirname(archive), `${kind}.manifest`), "utf8"));
  });
});
