/** What a restore from the bucket does with the targets of notices. Needs root and FUSE. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readdir } from "node:fs/promises";
import { createServer } from "node:http";
import { join } from "node:path";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Follower } from "../advice/follower.ts";
import { Operator } from "../cluster/operator.ts";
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
      await bed.write("kept", randomBytes(1 << 20));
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
      await bed.cluster.mount();
      const follower = new Follower(Operator.of(bed.cluster));
      const advice = await follower.advice("notices-not-restored");
      expect(advice.screen).toMatch(/these targets get no notices: alive[^]*cfs admin notify add/);
      expect(await follower.follow(advice)).toMatch(/alive +heartbeat .* never +fails/);
      await bed.must(...add);
      expect((await bed.cfs("admin", "status")).stdout).not.toContain("get no notices");
      await follower.endsHealthy();
      expect(await bed.unreadable()).toEqual([]);
    }),
);
