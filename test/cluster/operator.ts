/**
 * What the operator of a test cluster does: runs commands, reads the status, stores and compares
 * files.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { adminService } from "@cfs/api";
import type { Drive } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, UnaryClient } from "@cfs/rpc";
import type { NodeDetails } from "@cfs/server";
import { freePort, withNodes } from "@cfs/testkit";
import type { ClusterMount, CommandResult, NodeCluster, NodeClusterOptions, TestNode } from "@cfs/testkit";
import { expect } from "vitest";

export interface Status extends NodeDetails {
  readonly drives: readonly Drive[];
  /** The warnings and the notes. */
  readonly text: string;
}

const patienceMs = 60_000;
const options = { timeoutMs: 10_000 };

export class Operator {
  readonly cluster: NodeCluster;
  readonly mount: ClusterMount;
  readonly #files = new Map<string, Buffer>();

  private constructor(cluster: NodeCluster, mount: ClusterMount) {
    this.cluster = cluster;
    this.mount = mount;
  }

  /** Each node serves its metrics. */
  static with(wanted: NodeClusterOptions, body: (operator: Operator) => Promise<void>): Promise<void> {
    const prepare = async (node: TestNode): Promise<void> => {
      await wanted.prepare?.(node);
      node.flags = [...node.flags, "--http", `127.0.0.1:${await freePort()}`];
    };
    return withNodes({ serverFlags: ["--shards", "4"], ...wanted, prepare }, async (cluster) =>
      body(new Operator(cluster, await cluster.mount())),
    );
  }

  /** For a cluster of another testbed, which has a mount. */
  static of(cluster: NodeCluster): Operator {
    return new Operator(cluster, cluster.mounts[0] ?? expect.unreachable("the cluster has a mount"));
  }

  node(number: number): TestNode {
    return this.cluster.nodes[number - 1] ?? expect.unreachable(`there is no node ${number}`);
  }

  /** As a rule it does not serve, and passes calls on. */
  get #asked(): TestNode {
    return this.cluster.nodes.findLast(({ isRunning }) => isRunning) ?? expect.unreachable("a node runs");
  }

  cfs(line: string, by: TestNode = this.#asked): Promise<CommandResult> {
    return this.cluster.cfs([...line.split(" "), "--server", by.address]);
  }

  /** Resolves with what the command has printed. */
  async must(line: string, by: TestNode = this.#asked): Promise<string> {
    return (await this.cluster.cfsMust([...line.split(" "), "--server", by.address])).stdout;
  }

  async status(): Promise<Status> {
    await using client = await UnaryClient.open({ clock: systemClock() }, addressOf(this.#asked.address), options);
    const reply = await client.call(adminService.status, {}, options);
    const details = reply.details as unknown as NodeDetails;
    return { ...details, drives: reply.drives, text: [...reply.warnings, ...details.health.notes].join("\n") };
  }

  async until(isIt: RegExp | ((status: Status) => boolean)): Promise<Status> {
    for (const endMs = performance.now() + patienceMs; ; await setTimeout(300)) {
      const status = await this.status().catch(String);
      if (typeof status !== "string" && (isIt instanceof RegExp ? isIt.test(status.text) : isIt(status))) return status;
      if (performance.now() > endMs) throw new Error(`the status did not become ${String(isIt)}: ${JSON.stringify(status)}`);
    }
  }

  /** Nothing is wrong, nothing moves, and all file data is in segments. */
  settled(isIt: (status: Status) => boolean = () => true): Promise<Status> {
    // A loaded machine can make a drive slow for a moment, and then data gets another layout.
    const isCalm = ({ health, healing, text }: Status): boolean => health.level === "ok" && healing === null && !text.includes("held up");
    return this.until((status) => isCalm(status) && status.space.journalLiveBytes === 0 && isIt(status));
  }

  async metrics({ flags }: TestNode): Promise<string> {
    return (await fetch(`http://${flags.at(-1)}/metrics`)).text();
  }

  /**
   * A directory with a large file, which goes to segments, and a small one, which goes through the
   * log.
   */
  async write(name: string, mebibytes: number): Promise<void> {
    await mkdir(join(this.mount.path, name));
    for (const [file, bytes] of Object.entries({ large: randomBytes(mebibytes << 20), small: randomBytes(30_000) })) {
      await writeFile(join(this.mount.path, name, file), bytes, { flush: true });
      this.#files.set(join(name, file), bytes);
    }
  }

  /** Reads everything through a new mount, which has nothing in memory. */
  async compare(): Promise<void> {
    const mount = await this.cluster.mount(`cold${this.cluster.mounts.length}`, this.#asked);
    for (const [name, bytes] of this.#files)
      if (!(await readFile(join(mount.path, name))).equals(bytes)) throw new Error(`${name} has other bytes`);
  }
}

/** The bytes of the fragments on a node. */
export function bytesOn({ drives }: Status, number: number): number {
  return drives.reduce((sum, { node, fragmentBytes }) => sum + (node === number ? fragmentBytes : 0), 0);
}
