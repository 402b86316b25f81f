import { silentLogger } from "@cfs/core";
import { expect, onTestFinished, test, vi } from "vitest";
import { Job } from "./job.ts";

test("the progress has the mean rate since the job began", () => {
  const now = vi.spyOn(performance, "now").mockReturnValue(1000);
  onTestFinished(() => now.mockRestore());
  const job = new Job("scrub", silentLogger);
  job.advance(600);
  now.mockReturnValue(3000);
  expect(job.progress).toMatchObject({ doneBytes: 600, bytesPerSecond: 300 });
});
