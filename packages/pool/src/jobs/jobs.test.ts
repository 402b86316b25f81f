/** The background work of a pool that does not go on. */
import { CfsError } from "@cfs/core";
import { hookTarget, Inbox } from "@cfs/notices/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { PoolNotices } from "../notices/pool-notices.ts";
import { poolStatus } from "../status.ts";
import { poolWith } from "../testing/small-pool.ts";
import { Jobs } from "./jobs.ts";
import { PacedScrub } from "./paced-scrub.ts";

test.each([
  ["fails", () => Promise.reject(new CfsError("IO", "planted")), "IO: planted"],
  ["hangs", (hang: Promise<void>) => hang, "it makes no progress"],
])("an automatic scrub that %s shows in the status and in a notice", async (_name, slice, words) => {
  const [pool, inbox, hang] = [await poolWith(2, 1, 4, []), new Inbox(), Promise.withResolvers<void>()];
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(PacedScrub.prototype, "isDue").mockReturnValue(true);
  const slices = vi.spyOn(PacedScrub.prototype, "slice").mockImplementation(() => slice(hang.promise));
  const jobs = new Jobs(pool);
  const notices = new PoolNotices(pool, jobs, inbox.send);
  await notices.notifier.add(hookTarget("ops"));
  jobs.watch();
  await expect.poll(() => (pool.clock.advance(1_000), slices.mock.calls.length)).toBeGreaterThan(0);
  for (let seconds = 0; seconds < 240; seconds += 5) {
    pool.clock.advance(5_000);
    await pool.commits.exclusive(() => undefined);
    await notices.look();
    await notices.notifier.whenIdle();
  }
  const text = expect.stringMatching(`the worker scrub is stuck for .*: ${words}`) as unknown;
  const running = { commits: pool.commits, mountpoint: null, hasPassthrough: false, job: null, waits: jobs.waits };
  expect(await poolStatus(pool, running)).toMatchObject({ health: "degraded", problems: [text] });
  expect(inbox.take()).toEqual([text]);
  hang.resolve();
  await jobs.close();
});
