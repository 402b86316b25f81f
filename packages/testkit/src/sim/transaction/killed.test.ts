/**
 * A machine dies at each log entry of a transaction: in the end it is done or undone in all shards.
 */
import { describe, expect, test } from "vitest";
import { rootInode } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { ClientCommand, Command, FileKind } from "@cfs/namespace";
import { root } from "@cfs/namespace/testing";

import { Simulation } from "../engine/simulation.ts";
import { until, within } from "../waits.ts";
import { formatShards, TransactionClient } from "./transaction-client.ts";
import { startTime, TransactionCluster } from "./transaction-cluster.ts";
import type { TransactionNode } from "./transaction-node.ts";

const shardCount = 3;
const clientId = "a".repeat(32) as ClientId;
const change = { caller: root, time: startTime };
const stages: ReadonlySet<Command["type"]> = new Set(["prepare", "decide", "finish", "forget"]);
const patienceUs = 40e6;

interface Tree {
  readonly one: InodeNumber;
  readonly two: InodeNumber;
  readonly file: InodeNumber;
}

/** Whom to kill: the machine that leads the shard of the entry, or that of the command. */
type Victim = "participant" | "decider";

class Story {
  readonly sim: Simulation;
  readonly cluster: TransactionCluster;
  readonly #client: TransactionClient;
  readonly #victim: Victim;
  /** The machine dies at this entry; 0: at none. */
  #killAt = 0;
  entryCount = 0;

  constructor(victim: Victim) {
    this.#victim = victim;
    this.sim = new Simulation({ seed: 1 });
    this.cluster = new TransactionCluster(this.sim, {
      shardCount,
      compactEntries: 10_000,
      onEntry: (node, _shard, { type }) => {
        if (stages.has(type) && ++this.entryCount === this.#killAt) this.#kill(node);
      },
    });
    this.#client = new TransactionClient(this.sim, this.cluster, clientId, shardCount);
  }

  #kill(node: TransactionNode): void {
    const victim = this.#victim === "participant" ? node : this.cluster.leaderOf(1);
    this.sim.queue.schedule(0, () => {
      if (victim === null || victim.process.state === "down") return;
      victim.crash("power");
      this.sim.queue.schedule(500_000, () => victim.start());
    });
  }

  async begin(): Promise<Tree> {
    let tree: Tree | null = null;
    const make = async (): Promise<void> => {
      await formatShards(this.sim, this.cluster, shardCount);
      await this.#client.open();
      const one = await this.#make(rootInode, "one", "directory", 1);
      const two = await this.#make(rootInode, "two", "directory", 2);
      const file = await this.#make(one, "file", "file", 1);
      await this.#make(two, "file", "file", 2);
      tree = { one, two, file };
    };
    await within(this.sim, patienceUs, "the tree is to be made", make());
    await until(this.sim, patienceUs, () => this.cluster.unrest());
    return tree as unknown as Tree;
  }

  async #make(parent: InodeNumber, name: string, kind: FileKind, slot: number): Promise<InodeNumber> {
    const { command, ino } = this.node(parent, name, kind, slot);
    await this.#client.run(command);
    return ino;
  }

  node(parent: InodeNumber, name: string, kind: FileKind, slot: number): { readonly command: ClientCommand; readonly ino: InodeNumber } {
    const ino = this.#client.newInode(slot);
    const made = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
    return { ino, command: { type: "makeNode", parent, name: name as Name, ino, ...made, ...change } };
  }

  /** A client that asks once and does not come back. Says whether the command took effect. */
  async run(command: ClientCommand, killAt: number): Promise<boolean> {
    const before = this.cluster.committed.length;
    this.entryCount = 0;
    this.#killAt = killAt;
    await within(this.sim, patienceUs, "the command", this.#client.tryOnce(command));
    await until(this.sim, patienceUs, () => this.cluster.unrest());
    await within(this.sim, patienceUs, "the check", this.cluster.judge([clientId]));
    return this.cluster.committed.length > before;
  }
}

const commands: Readonly<Record<string, (tree: Tree, story: Story) => ClientCommand>> = {
  "mkdir in another shard": ({ one }, story) => story.node(one, "new", "directory", 2).command,
  "exchange of a file and a directory, over three shards": ({ one }) => ({
    type: "rename",
    parent: one,
    name: "file" as Name,
    newParent: rootInode,
    newName: "two" as Name,
    flags: 2,
    whiteout: 0,
    ...change,
  }),
};

/**
 * A participant that dies is asked again. When the deciding one dies early enough, nothing happens.
 */
const ends: Readonly<Record<Victim, readonly boolean[]>> = { participant: [true], decider: [false, true] };

describe.each(Object.entries(commands))("%s", (_name, draw) => {
  test.each(Object.entries(ends))("is done or undone when the machine of a %s dies at any entry", async (victim, expected) => {
    const found = new Set<boolean>();
    for (let killAt = 1, isOver = false; !isOver; killAt++) {
      const story = new Story(victim as Victim);
      const tree = await story.begin();
      found.add(await story.run(draw(tree, story), killAt));
      isOver = story.entryCount < killAt;
    }
    expect(found).toEqual(new Set(expected));
  });
});
