/**
 * Commands that a client sends one behind the other, some of which need other shards or locked
 * records.
 */
import { expect, test } from "vitest";
import { rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { ClientCommand, FileKind } from "@cfs/namespace";
import { root } from "@cfs/namespace/testing";

import { Simulation } from "../engine/simulation.ts";
import { until, within } from "../waits.ts";
import { formatShards, TransactionClient } from "./transaction-client.ts";
import { startTime, TransactionCluster } from "./transaction-cluster.ts";

const shardCount = 3;
const change = { caller: root, time: startTime };
const patienceUs = 40e6;

function node(parent: InodeNumber, name: string, ino: InodeNumber, kind: FileKind): ClientCommand {
  return { type: "makeNode", parent, name: name as Name, ino, kind, mode: 0o755, umask: 0, rdev: 0, target: null, ...change };
}

/** Files and directories of all shards, and names that move: all of them commands of shard 0. */
function commandsOf(client: TransactionClient, who: string): readonly ClientCommand[] {
  const rename = { type: "rename", parent: rootInode, newParent: rootInode, flags: 0, whiteout: 0, ...change } as const;
  return Array.from({ length: 6 }, (_, round) => [
    node(rootInode, `${who} file ${round}`, client.newInode(0), "file"),
    node(rootInode, `${who} directory ${round}`, client.newInode(1 + (round % 2)), "directory"),
    { ...rename, name: `${who} directory ${round}` as Name, newName: `${who} moved ${round}` as Name },
    { ...rename, name: `${who} file ${round}` as Name, newName: `${who} kept ${round}` as Name },
  ]).flat();
}

test("they are carried out in order, each once, also when two clients hinder each other", async () => {
  const sim = new Simulation({ seed: 1 });
  const cluster = new TransactionCluster(sim, { shardCount, compactEntries: 10_000 });
  const ids = ["a", "b"].map((digit) => digit.repeat(32) as ClientId);
  const clients = ids.map((id) => new TransactionClient(sim, cluster, id, shardCount));
  const work = async (): Promise<void> => {
    await formatShards(sim, cluster, shardCount);
    for (const client of clients) await client.open();
    const outcomes = await Promise.all(clients.map((client, index) => client.runAll(0, commandsOf(client, `${index}`))));
    expect(outcomes.flat().map(({ errno }) => errno)).toEqual(new Array<number>(48).fill(0));
  };
  await within(sim, patienceUs, "the commands", work());
  await until(sim, patienceUs, () => cluster.unrest());
  await within(sim, patienceUs, "the check", cluster.judge(ids));
  expect(cluster.committed).toHaveLength(48);
});
