/**
 * Joins an engine with its origins. Reads like a parts list.
 *
 * A file system without an origin loads no AWS SDK, and has no worker for them.
 */
import type { OriginInfo } from "@cfs/api";
import type { InodeNumber } from "@cfs/core";
import { withinMemory } from "@cfs/core";
import type { CallsOf, Worker } from "@cfs/engine";
import { ByteBudget } from "@cfs/storage";
import { Demand } from "./demand.ts";
import { DirectoryChanges } from "./directory-changes.ts";
import { DirectoryLooks } from "./directory-looks.ts";
import { Fetcher } from "./fetcher.ts";
import { Fills } from "./fills.ts";
import { nodeCalls } from "./node-calls.ts";
import type { NodeCalls } from "./node-calls.ts";
import { OriginKeeper } from "./origin-keeper.ts";
import { OriginNode } from "./origin-node.ts";
import type { OriginParts } from "./origin-node.ts";
import { Claims } from "./write-back/claims.ts";
import { Writers } from "./write-back/writers.ts";

const stepMs = 1_000;

export class OriginHost {
  readonly node: OriginNode;
  readonly changes: DirectoryChanges;
  readonly keeper: OriginKeeper;
  readonly callsOf: CallsOf<NodeCalls>;
  readonly #looks: DirectoryLooks;
  readonly #fills: Fills;
  #worker: Worker | null = null;

  constructor(parts: OriginParts) {
    const { engine } = parts;
    const node = (this.node = new OriginNode(parts));
    const changes = (this.changes = new DirectoryChanges(node));
    const looks = (this.#looks = new DirectoryLooks({ node, changes }));
    const demand = new Demand(node);
    const fills = (this.#fills = new Fills(node, demand));
    const fetcher = new Fetcher({ node, fills, onChanged: (ino) => this.#follow(ino) });
    const [claims, budget] = [new Claims(node, fetcher), new ByteBudget(Math.max(16 << 20, withinMemory(256 << 20, 1 / 12)))];
    this.callsOf = engine.shards.offer(
      nodeCalls({ node, changes, looks, fetcher, claims, writers: new Writers(), budget, demand, copies: new Set() }),
    );
    this.keeper = new OriginKeeper(node, this.callsOf);
    engine.origin = {
      read: (range, cut) => fetcher.read(range, cut),
      comingBytes: (awaitedBytes) => demand.comingBytes(awaitedBytes),
      look: (ino, name, isForWrite) => (isForWrite === true ? claims.ask(ino) : looks.look(ino, name)),
    };
    engine.shards.onRoster(() => this.wake());
  }

  /** On the coordinator, and about a second old. */
  get origins(): readonly OriginInfo[] {
    return this.keeper.lastInfos;
  }

  /** There may be work for the coordinator. */
  wake(): void {
    const { workers, shards } = this.node.parts.engine;
    if (this.node.isClosed || !shards.team.isCoordinator || this.node.settings.length === 0) return;
    const task = "keeps the cached bytes of origins within their size and the free space, and starts write-back";
    this.#worker ??= workers.add({ name: "origins", task, intervalMs: stepMs, step: () => this.keeper.step() });
    this.#worker.resume();
  }

  /** The read must not wait for this, because its mount keeps the lease on the file until then. */
  #follow(ino: InodeNumber): void {
    const home = this.node.marked(ino)?.inode.home;
    if (home !== undefined) this.node.own(this.#looks.check(home.parent, home.name));
  }

  async close(): Promise<void> {
    this.node.isClosed = true;
    this.#fills.flush();
    await Promise.all([this.#worker?.close(), this.node.close()]);
  }
}
