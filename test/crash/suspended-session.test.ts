/**
 * A mount that stood still while another took its place goes on, and loses nothing. Needs root and
 * /dev/fuse.
 */
import { mkdir, open, readFile, readdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { withCluster } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { replayCommand, whySkipped } from "../settings.ts";

const reason = whySkipped("a session that is suspended");
describe.skipIf(reason !== null)("a mount that stood still while another took its place", () => {
  test("goes on with all its changes", { timeout: 120_000 }, async () => {
    await withCluster({ replay: replayCommand("test/crash/suspended-session.test.ts") }, async (cluster) => {
      const mount = await cluster.mount({ flags: ["--cache-mode", "writeback"] });
      await mkdir(join(mount.path, "d"));
      const synced = await open(join(mount.path, "d", "synced"), "w");
      await synced.write("kept");
      await synced.sync();
      // The kernel learns at the first close that FLUSH is not needed; a process could not start
      // another one now otherwise (docs/internals/fuse.md).
      await writeFile(join(mount.path, "d", "closed"), "x");
      await cluster.kill9Server();
      mount.signal("SIGSTOP");
      try {
        await cluster.startServer();
        // It waits until the lease of the first is over.
        await (await cluster.mount({ name: "between" })).umount();
      } finally {
        mount.signal("SIGCONT");
      }
      await expect.poll(() => readFile(mount.logPath, "utf8"), { timeout: 30_000 }).toContain("the server had suspended this session");
      expect(await readFile(join(mount.path, "d", "synced"), "utf8")).toBe("kept");
      await writeFile(join(mount.path, "d", "new"), "written after");
      await synced.sync();
      await synced.close();
      const again = await open(join(mount.path, "d", "synced"), "r+");
      await again.write(", and more", 4);
      await again.sync();
      await again.close();
      await mount.umount();
      const second = await cluster.mount({ name: "again" });
      expect(await readdir(join(second.path, "d"))).toEqual(expect.arrayContaining(["closed", "new", "synced"]));
      expect(await readFile(join(second.path, "d", "new"), "utf8")).toBe("written after");
      expect(await readFile(join(second.path, "d", "synced"), "utf8")).toBe("kept, and more");
      await second.umount();
    });
  });
});
