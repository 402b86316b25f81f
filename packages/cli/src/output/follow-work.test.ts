import { expect, test } from "vitest";
import { advanced } from "./follow-work.ts";

test("the progress goes on when one of two servers has finished, and after a fail-over", () => {
  const both = advanced({ doneBytes: 0, totalBytes: 0 }, { doneBytes: 70, remainingBytes: 30 });
  const one = advanced(both, { doneBytes: 30, remainingBytes: 20 });
  const anew = advanced(one, { doneBytes: 0, remainingBytes: 15 });
  expect([both, one, anew]).toEqual([70, 80, 85].map((doneBytes) => ({ doneBytes, totalBytes: 100 })));
});
