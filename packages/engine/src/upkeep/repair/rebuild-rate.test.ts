import { expect, test } from "vitest";
import { measureRebuild } from "../../testing/rebuild-rate.ts";

test("with the least memory, a rebuild reaches 0.7 of the sequential rate of modelled disks", async () => {
  expect((await measureRebuild(192)).share).toBeGreaterThan(0.7);
}, 120_000);
