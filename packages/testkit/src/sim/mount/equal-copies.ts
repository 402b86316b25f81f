/** Replicas of a shard at the same entry have the same bytes, however they got there. */
import { keyAfter } from "@cfs/namespace";
import type { KvSnapshot } from "@cfs/namespace";
import { SafetyViolation } from "../violation.ts";
import type { ServerNode } from "./server-node.ts";

async function recordsOf(opening: Promise<KvSnapshot>): Promise<Set<string>> {
  await using snapshot = await opening;
  const records = new Set<string>();
  for (let begin = ""; ;) {
    const page = await snapshot.scan({ begin, end: "\xff".repeat(32), limit: 10_000 });
    for (const { key, value } of page) records.add(`${JSON.stringify(key)} = ${Buffer.from(value).toString("hex")}`);
    const last = page.at(-1);
    if (last === undefined) return records;
    begin = keyAfter(last.key);
  }
}

export async function checkEqualCopies(servers: readonly ServerNode[]): Promise<void> {
  const cuts = servers.flatMap(({ process, replicas, serving }) =>
    process.isUp && serving !== null && replicas !== null
      ? replicas.heldGroups.map((group) => ({ group, node: process.id, ...replicas.machine(group).cut() }))
      : [],
  );
  const firsts = new Map<string, { readonly node: number; readonly records: Set<string> }>();
  for (const { group, node, index, snapshot } of cuts) {
    const records = await recordsOf(snapshot);
    const place = `shard ${group - 1} at entry ${index}`;
    const first = firsts.get(place) ?? { node, records };
    firsts.set(place, first);
    const different = [...first.records, ...records].find((one) => first.records.has(one) !== records.has(one));
    if (different !== undefined)
      throw new SafetyViolation("equal copies", `${place}: only one of servers ${first.node} and ${node} has ${different.slice(0, 200)}`);
  }
}
