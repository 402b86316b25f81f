/** Whose seat the sixth node takes. */
import { failureDomains, sharedHosts } from "@cfs/engine";
import type { NodeRecord } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { spareUnitsOf } from "../maintenance/stop-risk.ts";
import { chooseVoters } from "./replica-plan.ts";
import { seatsWithSixth } from "./sixth-node.ts";

const five = [1, 2, 3, 4, 5];
const nodesOf = (all: string[][]): NodeRecord[] => all.map((labels, at) => ({ number: at + 1, id: "", address: "", labels, state: "ok" }));
const plain = (length: number, rulesVersion = 11) => ({ nodes: nodesOf(Array.from({ length }, () => [])), rulesVersion });

test("it takes six nodes, five voters and rules 11, and none may be slower than the others", () => {
  expect(seatsWithSixth(plain(6), five, new Set())).toEqual([1, 2, 3, 4, 6]);
  for (const map of [plain(5), plain(7), plain(6, 10)]) expect(seatsWithSixth(map, five, new Set())).toBeUndefined();
  for (const map of [plain(4), plain(6)]) expect(seatsWithSixth(map, [1, 2, 3], new Set())).toBeUndefined();
  expect(seatsWithSixth(plain(6), five, new Set([6]))).toBeUndefined();
});

test("its shards survive each host and each rack that the first shard survives, and as many of them", () => {
  const clusters = fc
    .tuple(fc.nat(5), fc.nat(5))
    .chain(([racks, hosts]) => fc.array(fc.tuple(fc.nat(racks), fc.nat(hosts)), { minLength: 6, maxLength: 6 }));
  const property = fc.property(clusters, fc.integer({ min: 1, max: 6 }), (places, leader) => {
    const nodes = nodesOf(places.map(([rack, host]) => [`rack=${rack}`, `host=${host}`]));
    const view = { nodes, leader, isUp: () => true, isLost: () => false };
    const first = chooseVoters({ ...view, voters: [leader] });
    const members = seatsWithSixth({ nodes, rulesVersion: 11 }, first, undefined);
    expect(first).toHaveLength(members === undefined ? 3 : 5);
    if (members === undefined) return;
    for (const one of first) expect(chooseVoters({ ...view, leader: one, voters: first, group: { id: 0, members } })).toEqual(members);
    for (const units of [sharedHosts(nodes), failureDomains(nodes)]) {
      const unitOf = (node: number) => units.get(node) ?? node;
      const vital = (voters: readonly number[]) => [...Map.groupBy(voters, unitOf)].find(([, { length }]) => length > 2)?.[0];
      expect(vital(members)).toBe(vital(first));
      expect(spareUnitsOf(members, 5, unitOf)).toBe(spareUnitsOf(first, 5, unitOf));
    }
  });
  fc.assert(property, { seed: 121, numRuns: 1_000 });
});
