import { expect, test } from "vitest";
import { fragmentLines } from "./admin-scrub.ts";

const counts = { bytesChecked: 1_024, fragmentsChecked: 698, fragmentsBad: 0, fragmentsRepaired: 0, fragmentsUnreachable: 0 };

test("fragments of a server that is down are not called wrong, and not correct", () => {
  expect(fragmentLines(counts)).toEqual([expect.stringMatching(/^698 fragments .* read: all are correct$/)]);
  expect(fragmentLines({ ...counts, fragmentsBad: 126, fragmentsUnreachable: 126 })).toEqual([
    expect.stringMatching(/^572 of 698 fragments .* read: none of these is wrong$/),
    "126 fragments could not be checked, because a server does not answer; start it, and run the scrub again",
  ]);
  const [both] = fragmentLines({ ...counts, fragmentsBad: 128, fragmentsRepaired: 2, fragmentsUnreachable: 126 });
  expect(both).toMatch(/read: 2 wrong or missing, 2 repaired$/);
});
