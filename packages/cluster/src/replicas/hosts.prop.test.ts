import { failureDomains, hostsInRacks } from "@cfs/engine";
import type { NodeRecord } from "@cfs/namespace";
import { Planner } from "@cfs/storage";
import fc from "fast-check";
import { expect, test } from "vitest";
import { riskOfStopping } from "../maintenance/stop-risk.ts";
import { chooseVoters, metadataNodes, planGroups } from "./replica-plan.ts";

interface Host {
  readonly nodeCount: number;
  /** 0: it has no such label. */
  readonly rack: number;
}
type Node = NodeRecord & { readonly host: number };
type Segment = Parameters<Planner["moves"]>[0];

const clusters = fc
  .constantFrom(0, 2, 3)
  .chain((max) => fc.array(fc.record({ nodeCount: fc.constantFrom(1, 1, 2, 4, 16), rack: fc.nat(max) }), { minLength: 3, maxLength: 5 }));
const plain = (...counts: number[]): Host[] => counts.map((nodeCount) => ({ nodeCount, rack: 0 }));
const runs = { seed: 84, numRuns: 150, examples: [[plain(4, 4, 4)], [plain(4, 1, 1)]] as [Host[]][] };

/** With the labels that `cfs setup` gives. */
function nodesOf(hosts: readonly Host[]): Node[] {
  const all = hosts.flatMap(({ nodeCount, rack }, host) => {
    const labels = [...(rack > 0 ? [`rack=${rack}`] : []), ...(nodeCount > 1 ? [`host=h${host}`] : [])];
    return Array.from({ length: nodeCount }, () => ({ host, labels }));
  });
  return all.map((node, at) => ({ ...node, number: at + 1, id: "", address: "", state: "ok" }));
}

/** Each node has one drive, with its own number. */
function plannerOf(nodes: readonly Node[]): Planner {
  const [domains, hosts] = [failureDomains(nodes), hostsInRacks(nodes)];
  const well = { presence: "here", isLeaving: false, isExpected: true } as const;
  const drives = nodes.map(({ number: node }) => ({ ...well, index: node, node, host: hosts.get(node), domain: domains.get(node) }));
  return new Planner(drives, drives.length);
}

function newSegment(planner: Planner, id: number): Segment {
  const target = planner.targets.resting(id % 2 === 0 ? { redundancy: "auto" } : {});
  return { id, ...target, places: (planner.choose(target, id) ?? []).map((drive) => ({ drive, container: 1 })) };
}

function repaired(planner: Planner, segment: Segment): Segment {
  if (planner.mustReencode(segment)) return newSegment(planner, segment.id);
  const [move] = planner.repairs(segment);
  if (move === undefined) return segment;
  return repaired(planner, { ...segment, places: segment.places.with(move.fragment, { drive: move.to ?? 0, container: 1 }) });
}

function mostOnOneHost(nodes: readonly Node[], numbers: readonly number[]): number {
  return Math.max(...Array.from(Map.groupBy(numbers, (number) => nodes[number - 1]?.host).values(), ({ length }) => length));
}

test("hosts join one by one, and from the third on each shard keeps its majority without any", () => {
  const property = fc.property(clusters, (hosts) => {
    let sets: (readonly number[])[] = [[1], [1], [1]];
    for (let count = 1; count <= hosts.length; count++) {
      const nodes = nodesOf(hosts.slice(0, count));
      const view = { nodes, leader: 1, isUp: () => true, isLost: () => false, wanted: metadataNodes(nodes, () => false, 256) };
      const groups = planGroups(nodes, sets.length, 256);
      const choose = (voters: readonly number[], shard: number) => chooseVoters({ ...view, voters, group: groups[shard] }, shard);
      sets = sets.map(choose);
      expect(sets.map(choose)).toEqual(sets);
      for (const voters of count < 3 ? [] : sets) expect(2 * mostOnOneHost(nodes, voters)).toBeLessThan(voters.length);
    }
  });
  fc.assert(property, runs);
});

test("new data and that of the first host survive any host, and no count claims that too early", () => {
  const property = fc.property(clusters, (hosts) => {
    const nodes = nodesOf(hosts);
    const [before, planner] = [plannerOf(nodesOf(hosts.slice(0, 1))), plannerOf(nodes)];
    for (const id of [1, 2, 3, 4]) {
      const old = newSegment(before, id);
      expect(planner.tolerance(old).domains).toBe(0);
      for (const { m, places } of [newSegment(planner, id), repaired(planner, old)]) {
        const drives = places.map(({ drive }) => drive);
        expect(mostOnOneHost(nodes, drives)).toBeLessThanOrEqual(m);
      }
    }
  });
  fc.assert(property, runs);
});

test("a host in a rack counts once in a maintenance", () => {
  const hosts = hostsInRacks(nodesOf([1, 1, 2].map((rack) => ({ nodeCount: 2, rack }))));
  const facts = { voterSets: [], isWorking: () => true, tolerance: { nodes: 1, domains: 0 }, domainOf: () => "rack=1", hosts };
  expect([riskOfStopping(facts, [1, 2]), riskOfStopping(facts, [2, 3])]).toEqual([null, expect.stringContaining("too few fragments")]);
});
