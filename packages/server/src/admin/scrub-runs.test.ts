import { adminCalls } from "@cfs/api";
import type { ScrubProgress } from "@cfs/api";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { ScrubRuns } from "./scrub-runs.ts";

async function* scrub(): AsyncGenerator<ScrubProgress> {
  yield { findings: Array.from({ length: 300 }, () => `wrong; repaired; holds parts of ${"/a".repeat(5_000)}`) } as never;
  yield { findings: ["wrong; not repaired (too few); holds parts of /lost"], isDone: true } as never;
}

test("the next epoch has the findings, with lost files first, and a viewer gets only their count", async () => {
  const runs = new ScrubRuns(new ManualClock());
  const context = { signal: new AbortController().signal } as never;
  await Array.fromAsync(runs.calls(scrub).scrub({ driveId: "", bytesPerSecondMax: 0 }, context));
  const reply = await runs.calls(scrub).scrubShow({}, context);
  expect(reply.result?.findings[0]).toContain("/lost");
  expect(JSON.stringify(reply).length).toBeLessThan(256 << 10);
  expect(adminCalls.scrubShow.viewed?.(reply).result).toMatchObject({ findings: [], omittedCount: 301 });
});
