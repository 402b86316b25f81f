/**
 * The last release beside this checkout. Needs root, /dev/fuse, Python and the history of the
 * repository, because it builds that release in `.toolchain/` once.
 */
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";

test.skipIf(whySkipped("the release") !== null)(
  "a new server takes over the drives and mounts of the release, which share files with a new mount",
  { timeout: buildMs },
  async () => {
    const release = await builtRelease("e887cd6e");
    await using site = new Site();
    const port = await freePort();
    const address = `127.0.0.1:${port}`;
    const start = ["server", "start", "--data", site.directory("drive"), "--listen", address];
    const [early, late, present] = [site.directory("early"), site.directory("late"), site.directory("present")];
    const content = "stored by the release\n".repeat(100_000);

    const oldServer = await site.service([release, ...start], port);
    await site.must(release, "mount", "--server", address, early);
    await writeFile(join(early, "file"), content, { flush: true });
    await oldServer.stop();
    await site.start(start, port);
    await site.must(release, "mount", "--server", address, late);
    await site.cfs("mount", "--server", address, present);

    const mounts = [early, late, present];
    for (const mount of mounts) expect((await readFile(join(mount, "file"), "utf8")) === content, mount).toBe(true);
    const onAll = (script: string, count: number, name: string): Promise<string> =>
      site.must("python3", join(import.meta.dirname, "src", script), String(count), ...mounts.map((mount) => join(mount, name)));
    expect(await onAll("append.py", 300, "lines")).toContain("all lines are there");
    expect(await onAll("sqlite.py", 30, "base.db")).toContain("all rows are there");
    for (const mount of [early, late]) await site.cfs("umount", mount);
    await site.must(release, "umount", present);
  },
);
