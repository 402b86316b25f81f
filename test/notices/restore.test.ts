/** What a restore from the bucket does with the targets of notices. Needs root and FUSE. */
import { once } from "node:events";
import { mkdir, readdir } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { withTierBed } from "../tier/tier-bed.ts";

test.skipIf(whySkipped("notices after a restore") !== null)(
  "a restore names the targets, and feeds no heartbeat",
  { timeout: 400_000 },
  () =>
    withTierBed({ drives: 2, shards: 1 }, async (bed) => {
      const port = await freePort();
      await using watcher = createServer((_, response) => response.end()).listen(port, "127.0.0.1");
      await once(watcher, "listening");
      const add = ["admin", "notify", "add", "alive", "--heartbeat", `http://127.0.0.1:${port}/hidden`];
      await bed.setTier();
      await bed.flush();
      await bed.must(...add);
      await bed.flush();

      const copy = join(bed.cluster.base, "copy");
      await mkdir(copy);
      const { stdout } = await bed.cluster.cfsMust(["repair", "--from-s3", ...bed.bucketFlags, "--data", copy, "--copy"]);
      expect(stdout).toContain("the original has these targets: alive");
      expect(await readdir(copy)).not.toContain("notices.json");

      await bed.loseEverything();
      await bed.beginRepair("--start", "--force");
      const target = { name: "alive", kind: "heartbeat", address: `http://127.0.0.1:${port}/…` };
      expect(await bed.whenRepaired()).toEqual(expect.objectContaining({ noticeTargets: [target] }));
      const status = async (): Promise<string> => (await bed.cfs("admin", "status")).stdout;
      await expect.poll(status).toContain("these targets get no notices: alive");
      expect((await bed.cfs("admin", "notify", "list")).stdout).toMatch(/alive +heartbeat .* never +fails/);
      await bed.must(...add);
      expect(await status()).not.toContain("get no notices");
    }),
);
