/** Two sites rotate their keys while cards come late, twice or never, as behind kills and cuts. */
import { systemClock, systemRandom } from "@cfs/core";
import { createAuthority, fingerprintOf, lifetimes } from "@cfs/trust";
import fc from "fast-check";
import { expect, test } from "vitest";
import { isPeer } from "../link/route.ts";
import { isChangingKeys } from "../pair.ts";
import type { Pair } from "../pair.ts";
import { keyCardOf, nextKeyStep } from "./key-rotation.ts";

const parts = { clock: systemClock(), random: systemRandom() };
const first = await Promise.all([0, 1].map(() => createAuthority(parts.random, "00", 1e9)));

function pairs(keySinceMs: number | undefined): Pair[] {
  return first.map(
    (own, index) => ({ id: "00", own, keySinceMs, peerFingerprint: fingerprintOf(first[1 - index]?.certificate ?? "") }) as Pair,
  );
}

async function settle(sites: Pair[]): Promise<void> {
  for (let turn = 0; turn < 16; turn++) {
    const [own, other] = [sites[turn % 2] as Pair, sites[1 - (turn % 2)] as Pair];
    sites[turn % 2] = { ...own, ...(await nextKeyStep(parts, own, keyCardOf(other))) };
  }
  expect(sites.map(isChangingKeys)).toEqual([false, false]);
}

const areNew = (sites: Pair[]): boolean[] => sites.map((pair, index) => !isPeer(pair, fingerprintOf(first[1 - index]?.certificate ?? "")));

test("each site always accepts the key that the other one uses, and a rotation ends", async () => {
  const step = fc.record({ site: fc.nat(1), age: fc.oneof(fc.constant(0), fc.nat(9)), isAsked: fc.nat(7).map((one) => one === 0) });
  const property = fc.asyncProperty(fc.array(step, { minLength: 20, maxLength: 40 }), async (steps) => {
    const sites = pairs(Date.now());
    const cards = sites.map((pair) => [keyCardOf(pair)]);
    for (const { site, age, isAsked } of steps) {
      const pair = { ...(sites[site] as Pair), ...(isAsked && { wantsNewKey: true }) };
      const next = { ...pair, ...(await nextKeyStep(parts, pair, cards[1 - site]?.[age])) };
      const other = sites[1 - site] as Pair;
      sites[site] = next;
      cards[site]?.unshift(keyCardOf(next));
      expect([isPeer(next, fingerprintOf(other.own.certificate)), isPeer(other, fingerprintOf(next.own.certificate))]).toEqual([
        true,
        true,
      ]);
    }
    await settle(sites);
    const wasAsked = steps.some(({ isAsked }) => isAsked);
    expect(areNew(sites)).toEqual([wasAsked, wasAsked]);
  });
  await fc.assert(property, { numRuns: 10, seed: 1 });
}, 60_000);

test.each([
  ["a month old", Date.now() - 1000 * lifetimes.node],
  ["of release 0.2.0", undefined],
])("keys that are %s rotate by themselves, if the other site can", async (_, sinceMs) => {
  const sites = pairs(sinceMs);
  expect(await nextKeyStep(parts, sites[0] as Pair, undefined)).toEqual({});
  await settle(sites);
  expect(areNew(sites)).toEqual([true, true]);
});
