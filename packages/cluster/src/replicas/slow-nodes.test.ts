import { seededRandom } from "@cfs/storage";
import { expect, test } from "vitest";
import { chooseVoters } from "./replica-plan.ts";
import { slowNodes } from "./slow-nodes.ts";
import type { NodeTables } from "./slow-nodes.ts";

/** Each letter is the host of one node. A capital one has an SSD beside its disk. */
function tablesOf(hosts: string, rulesVersion = 11): NodeTables {
  const letters = hosts.split("");
  return {
    rulesVersion,
    nodes: letters.map((host, at) => ({ number: at + 1, id: "", address: "", labels: [`host=${host.toLowerCase()}`], state: "ok" })),
    drives: letters.flatMap((host, at) =>
      (host < "a" ? ["ssd", "hdd"] : ["hdd"]).map((driveClass) => ({ node: at + 1, state: "ok" as const, driveClass })),
    ),
  };
}

function votersOf(hosts: string, { lost = 0, rulesVersion = 11 } = {}): string {
  const tables = tablesOf(hosts, rulesVersion);
  const health = { isUp: (node: number) => node !== lost, isLost: (node: number) => node === lost };
  const voters = chooseVoters({ ...tables, ...health, slow: slowNodes(tables), voters: [1], leader: 1 });
  return voters.map((node) => hosts[node - 1]).join("");
}

test.each([
  ["aBCD", "BCD"],
  ["abCDEFG", "CDEFG"],
  ["aaaaAAbbbbBBccccCC", "AABBC"],
  // Too few have flash, or too few hosts.
  ["abcdeFG", "abcde"],
  ["aAAAbBBBc", "aAbBc"],
])("of %s, %s vote", (hosts, voters) => {
  expect(votersOf(hosts)).toBe(voters);
});

test("a node without flash stands in for a lost one, and votes as before under older rules", () => {
  expect(votersOf("abCDEFG", { lost: 7 })).toBe("aCDEF");
  expect(votersOf("aBCD", { rulesVersion: 10 })).toBe("aBC");
});

test("flash never puts more votes on a host", () => {
  const random = seededRandom(1);
  const spreadOf = (voters: string): number[] =>
    Array.from(Map.groupBy(voters.toLowerCase(), (host) => host).values(), ({ length }) => length).toSorted((one, other) => one - other);
  for (let round = 0; round < 300; round++) {
    const letters = "aAbBcCdDeEfF".slice(0, 4 + 2 * (round % 5));
    const hosts = Array.from({ length: 3 + (round % 17) }, () => letters[Math.floor(random.next() * letters.length)]).join("");
    expect(spreadOf(votersOf(hosts)), hosts).toEqual(spreadOf(votersOf(hosts.toLowerCase())));
  }
});
