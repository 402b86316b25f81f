/** Drives that commit e887cd6e wrote (make-server.sh) open whole. Needs root and /dev/fuse. */
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

const fixtures = join(import.meta.dirname, "e887cd6e");

test.skipIf(whySkipped("drives of a release") !== null).each(["stopped", "killed"])("a server that was %s", async (end) => {
  await using site = new Site();
  await site.must("tar", "-C", site.base, "-xf", join(fixtures, `server-${end}.tar.gz`));
  const [port, mount] = [await freePort(), site.directory("mnt")];
  const address = `127.0.0.1:${port}`;
  await site.start(
    ["server", "start", "--listen", address, ...["d1", "d2", "d3"].flatMap((name) => ["--data", join(site.base, name)])],
    port,
  );
  await site.cfs("mount", "--server", address, mount);
  const found = await site.must("bash", join(import.meta.dirname, "manifest.sh"), mount);
  expect(found).toBe(await readFile(join(fixtures, "server.manifest"), "utf8"));
  expect(await site.cfs("fsck", "--server", address)).toContain("agree");
});
