import { expect, test } from "vitest";
import { OwnedRanges } from "./owned-ranges.ts";

test("it answers as a list with an owner for each byte does, also with many blocks", () => {
  const [ranges, model] = [new OwnedRanges<number>(), new Uint8Array(8_000)];
  let seed = 1;
  const below = (end: number): number => (seed = (seed * 48_271) % 0x7fff_ffff) % end;
  for (let step = 1; step <= 6_000; step++) {
    const [owner, begin] = [1 + below(3), below(model.length - 8)];
    const bytes = model.subarray(begin, begin + 1 + below(8));
    const end = begin + bytes.length;
    const isFree = bytes.every((one) => one === 0 || one === owner);
    const found = [[...new Set(ranges.ownersIn(begin, end))], ranges.covers(owner, begin, end), ranges.tryAdd(owner, begin, end)];
    expect(found.join()).toBe([[...new Set(bytes.filter(Boolean))], bytes.every((one) => one === owner), isFree].join());
    if (isFree) bytes.fill(owner);
    if (step % 1_000 !== 0) continue;
    expect(ranges.countOf(owner)).toBe(model.filter((one, at) => one === owner && model[at - 1] !== owner).length);
    ranges.drop(owner);
    model.set(model.map((one) => (one === owner ? 0 : one)));
  }
});
