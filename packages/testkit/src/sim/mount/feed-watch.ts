/**
 * A reader of the feed during the trouble, and the promises to it:
 *
 *   no gap          nothing is lost, whichever servers die
 *   events fit      each one fits the tree that those before it describe, and all give the live tree
 *   writes are told who reads a file after each of its events has its last state in the end
 */
import { isDeepStrictEqual } from "node:util";
import { CfsError, rootInode, shownInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { live } from "@cfs/namespace";
import { ReplayedTree } from "@cfs/namespace/testing";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { ServerGroup } from "./server-group.ts";

const caller = { uid: 0, gid: 0, groups: [] };
const readMeanUs = 200_000;
/** Small, so that pages end inside batches. */
const eventsMax = 5;

async function stampOf({ views }: OpenEngine, ino: InodeNumber): Promise<string> {
  const inode = await views.inode(live, ino);
  return [inode?.sizeBytes, inode?.mtimeSec, inode?.mtimeNsec].join();
}

export class FeedWatch {
  checkCount = 0;
  readonly #sim: Simulation;
  readonly #servers: ServerGroup;
  readonly #tree = new ReplayedTree();
  readonly #stamps = new Map<InodeNumber, string>();
  #position = "";
  /** The engine that is being read. A crash leaves that without an answer. */
  #busy: OpenEngine | null = null;
  #isStopped = false;

  constructor(sim: Simulation, servers: ServerGroup) {
    this.#sim = sim;
    this.#servers = servers;
  }

  /** Before the first mount. */
  async start(): Promise<void> {
    const random = this.#sim.random.fork("feed");
    const again = (): void => {
      if (this.#isStopped) return;
      const { engine } = this.#servers;
      if (engine !== undefined && engine !== this.#busy) this.#catchUp(engine).catch((reason: unknown) => this.#sim.fail(reason));
      this.#sim.queue.schedule(random.exponential(readMeanUs), again);
    };
    this.#position = await (this.#servers.engine as OpenEngine).feed.start();
    again();
  }

  async #catchUp(engine: OpenEngine): Promise<void> {
    this.#busy = engine;
    try {
      while (!this.#isStopped && (await this.#readPage(engine)));
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
    } finally {
      if (this.#busy === engine) this.#busy = null;
    }
  }

  /** True if there may be more. */
  async #readPage(engine: OpenEngine): Promise<boolean> {
    const since = this.#position;
    const page = await engine.feed.watch({ caller, path: "", since }, { waitMs: 0, eventsMax });
    const raw = await engine.feed.readRaw(since, { waitMs: 0, eventsMax });
    const stamps = await Promise.all(raw.events.map(async ({ ino }) => [ino, await stampOf(engine, ino)] as const));
    if (since !== this.#position || engine.shards.team.isOver) return !engine.shards.team.isOver;
    if (page.isGap) throw new SafetyViolation("no gap", `there is a gap behind ${since}`);
    for (const [ino, stamp] of stamps) this.#stamps.set(ino, stamp);
    const wrong = page.events.find((event) => !this.#tree.follow(event));
    if (wrong !== undefined) throw new SafetyViolation("events fit", `this does not: ${JSON.stringify(wrong)}`);
    this.checkCount += page.events.length;
    this.#position = page.next;
    return page.completeUntilMs === 0;
  }

  /** When nothing changes any more. */
  async judge(engine: OpenEngine): Promise<void> {
    this.#isStopped = true;
    await engine.feed.start();
    while (await this.#readPage(engine));
    const inodes = new Map([["", shownInode(rootInode)]]);
    const walk = async (directory: InodeNumber, path: string): Promise<void> => {
      for (const { name, ino, kind } of (await engine.views.list(live, directory, 0, 10_000)).entries) {
        inodes.set(`${path}/${name}`, shownInode(ino));
        if (kind === "directory") await walk(ino, `${path}/${name}`);
        else if (this.#stamps.get(ino) !== (await stampOf(engine, ino)))
          throw new SafetyViolation("writes are told", `${path}/${name} has changed behind its last event`);
      }
    };
    await walk(rootInode, "");
    if (!isDeepStrictEqual(inodes, this.#tree.inodes)) throw new SafetyViolation("events fit", "the live tree is another one");
  }
}
