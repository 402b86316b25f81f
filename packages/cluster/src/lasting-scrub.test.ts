/**
 * An epoch can end before a scrub has reported anything, also because of what the scrub has found.
 */
import type { ScrubProgress } from "@cfs/api";
import { CfsError, systemClock } from "@cfs/core";
import type { ErrorCode } from "@cfs/core";
import { expect, test } from "vitest";
import { lastingScrub } from "./lasting-scrub.ts";

function scrubAfter(failures: ErrorCode[], isForwarded = false) {
  const scrub = lastingScrub(systemClock(), async function* () {
    const code = failures.shift();
    if (code !== undefined) throw new CfsError(code, code);
    yield { fragmentsChecked: 1 } as ScrubProgress;
  });
  const context = { signal: new AbortController().signal, peer: "", isForwarded, identity: null };
  return Array.fromAsync(scrub({ driveId: "", bytesPerSecondMax: 0 }, context));
}

test("the asked node waits for the next coordinator, but not for a first one", async () => {
  expect(await scrubAfter(["AGAIN", "UNREACHABLE"])).toEqual([{ fragmentsChecked: 1 }]);
  await expect(scrubAfter(["UNREACHABLE"])).rejects.toThrow("UNREACHABLE");
});

test("a former coordinator gives the scrub back to the asked node", async () => {
  await expect(scrubAfter(["AGAIN", "UNREACHABLE"], true)).rejects.toThrow("AGAIN");
});
