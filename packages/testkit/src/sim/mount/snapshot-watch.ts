/**
 * An operator who makes and deletes snapshots during the trouble, and the promises about them:
 *
 *   snapshots last       one that was made is there until it is deleted, and can be read
 *   views never change   each read of a snapshot gives the same tree
 *   one moment           of a mount that the result does not name, it has the tree after one of
 *                        its calls, and no older one than when the command began
 *   causes come first    it has no change of a mount without what that mount had seen
 *   nothing is left      without snapshots, no shard keeps a cut or a version
 *   the trash keeps      a deleted file comes back with its bytes, and a late purge leaves it alone
 */
import { isDeepStrictEqual } from "node:util";
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { listVersions, shardOf } from "@cfs/namespace";
import type { SessionClient, ViewQueries } from "@cfs/session/client";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { Mounted } from "./mount-node.ts";
import type { SnapshotPlan } from "./mount-plan.ts";
import type { ServerGroup } from "./server-group.ts";
import { effectWithoutCause, Story } from "./story.ts";
import type { StoryTrash, Tree } from "./story.ts";

export interface SnapshotWatchParts {
  readonly sim: Simulation;
  readonly plan: SnapshotPlan;
  readonly servers: ServerGroup;
}

interface Wanted {
  readonly name: Name;
  readonly root: InodeNumber;
  /** Of the root, with a slash at its end; empty for the whole tree. */
  readonly prefix: string;
  /** The command for "asked" or "deleting" may have failed, and may have taken effect. */
  state: "asked" | "made" | "deleting" | "deleted";
  cut: number | null;
  /** The snapshot must have one of these trees of each story. */
  readonly allowed: Map<Story, readonly Tree[]>;
  firstRead: Tree | null;
}

const keptMax = 4;
/** Small, so that listings have several pages. */
const pageEntries = 3;

export class SnapshotWatch {
  checkCount = 0;
  readonly #parts: SnapshotWatchParts;
  readonly #random: SimRandom;
  readonly #stories: Story[] = [];
  readonly #wanted: Wanted[] = [];
  readonly #trash: StoryTrash = { isSet: false, restored: [] };
  /** The engine that has a command of the operator. A crash leaves it without an answer. */
  #busy: OpenEngine | null = null;
  #isStopped = false;

  constructor(parts: SnapshotWatchParts) {
    this.#parts = parts;
    this.#random = parts.sim.random.fork("snapshots");
  }

  /** For each life of the mounts that tell stories. */
  tell(mount: Mounted): void {
    const { sim, plan } = this.#parts;
    const random = sim.random.fork(`story ${mount.node.process.id} ${mount.life}`);
    const shared = { all: this.#stories, trash: this.#trash };
    const story = new Story({ ...shared, random, thinkMeanUs: plan.thinkMeanUs, hasTransactions: !plan.areStoriesDeaf }, mount);
    if (plan.areStoriesDeaf) mount.session.onFlush = () => new Promise(() => undefined);
    this.#stories.push(story);
    if (this.#isStopped) story.stop();
    story.work().catch((reason: unknown) => sim.fail(reason));
  }

  start(): void {
    const { sim, plan, servers } = this.#parts;
    sim.queue.schedule(this.#random.exponential(plan.commandMeanUs), () => {
      if (this.#isStopped) return;
      const { engine } = servers;
      if (engine !== undefined && engine !== this.#busy) this.#command(engine).catch((reason: unknown) => sim.fail(reason));
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const story of this.#stories) story.stop();
  }

  /** Null when all work has ended. */
  get waiting(): string | null {
    if (this.#busy === this.#parts.servers.engine) return "a command for a snapshot waits";
    const story = this.#stories.find(({ isAlive, isIdle }) => isAlive && !isIdle);
    return story === undefined ? null : `${story.name} waits`;
  }

  async #command(engine: OpenEngine): Promise<void> {
    const { sim } = this.#parts;
    const made = this.#wanted.filter(({ state }) => state === "made");
    this.#busy = engine;
    try {
      if (this.#parts.plan.hasTrash === true) await this.#runTrash(engine);
      if (this.#random.below(keptMax) + 1 < made.length) await this.#remove(engine, this.#random.pick(made));
      else await this.#create(engine);
    } catch (reason) {
      if (!(reason instanceof CfsError) || (reason.code !== "AGAIN" && reason.code !== "TIMED_OUT")) throw reason;
      sim.note(0, "a command for a snapshot fails", reason.message);
    } finally {
      if (this.#busy === engine) this.#busy = null;
    }
    const reader = this.#stories.findLast(({ isAlive }) => isAlive);
    const unread = this.#wanted.find(({ state, firstRead }) => state === "made" && firstRead === null);
    if (reader !== undefined && unread !== undefined && !this.#isStopped) await this.#read(reader.mount.session, unread);
  }

  /** Sets the trash. Later it purges what was restored, as a worker with an old list does. */
  async #runTrash({ trash, shards }: OpenEngine): Promise<void> {
    if (!this.#trash.isSet) await trash.change(() => [{ root: rootInode, path: "/", keepMs: 86_400_000 }]);
    this.#trash.isSet = true;
    for (const id of this.#trash.restored.splice(0)) {
      const own = shards.list.find((shard) => shard.id - 1 === shardOf(id.ino, shards.count));
      await own?.commit({ type: "changeTrash", change: { kind: "purge", ids: [id] } }, "a late purge failed");
    }
  }

  async #create(engine: OpenEngine): Promise<void> {
    const owner = this.#random.chance(this.#parts.plan.folderRate) ? this.#stories.find(({ folder }) => folder !== null) : undefined;
    const [root, prefix] = owner === undefined ? [rootInode, ""] : [owner.folder as InodeNumber, `${owner.name}/a/`];
    const name = `s${this.#wanted.length}` as Name;
    const wanted: Wanted = { name, root, prefix, state: "asked", cut: null, allowed: new Map(), firstRead: null };
    this.#wanted.push(wanted);
    const returned = new Map(this.#stories.map((story) => [story, story.trees.length - 1]));
    const { snapshot, unflushed } = await engine.snapshots.create({ name, isScheduled: false }, async (cut) => {
      if ((await engine.views.inode(cut, root)) === null) throw new CfsError("AGAIN", "the folder has not reached the servers");
      return { root, path: `/${prefix}` };
    });
    this.#parts.sim.note(0, "snapshot", name, prefix, snapshot.cut, unflushed.map(({ host }) => host).join());
    [wanted.state, wanted.cut] = ["made", snapshot.cut];
    for (const story of this.#stories) {
      if (story.isAlive && !unflushed.some(({ clientId }) => clientId === story.mount.session.clientId))
        wanted.allowed.set(story, story.since(returned.get(story) ?? 0));
    }
  }

  async #remove(engine: OpenEngine, wanted: Wanted): Promise<void> {
    wanted.state = "deleting";
    await engine.snapshots.remove(wanted.name);
    this.#parts.sim.note(0, "snapshot deleted", wanted.name);
    wanted.state = "deleted";
  }

  async #read(session: SessionClient, wanted: Wanted, isKept = false): Promise<void> {
    const { name, root, prefix, cut } = wanted;
    const tree: Record<string, string> = {};
    try {
      await readInto(tree, session.viewAt(cut ?? 0), root, prefix);
    } catch (reason) {
      if (!(reason instanceof CfsError)) throw reason;
      if (reason.code === "STALE_HANDLE" && wanted.state !== "made" && !isKept) return;
      throw new SafetyViolation("snapshots last", `${name} cannot be read: ${reason.message}`);
    }
    this.checkCount++;
    if (!isDeepStrictEqual(tree, (wanted.firstRead ??= tree))) throw new SafetyViolation("views never change", `${name} has changed`);
    const effect = effectWithoutCause(tree);
    if (effect !== null) throw new SafetyViolation("causes come first", `in ${name}, ${effect}`);
    for (const [story, allowed] of wanted.allowed) {
      const partOf = (whole: Tree): Tree => below(below(whole, `${story.name}/`), prefix);
      const part = partOf(tree);
      this.checkCount++;
      if (!allowed.some((one) => isDeepStrictEqual(partOf(one), part)))
        throw new SafetyViolation("one moment", `${name} has none of the ${allowed.length} trees that ${story.name} had meanwhile`);
    }
  }

  /** After the last restart. */
  async readAll(session: SessionClient, engine: OpenEngine): Promise<void> {
    const listed = await engine.snapshots.list();
    for (const wanted of this.#wanted) {
      const found = listed.find(({ name }) => name === wanted.name);
      if (wanted.state === (found === undefined ? "made" : "deleted"))
        throw new SafetyViolation("snapshots last", `${wanted.name} was ${wanted.state}, but the list says otherwise`);
      if (found === undefined) continue;
      wanted.cut = found.cut;
      await this.#read(session, wanted, true);
    }
  }

  async removeAll(engine: OpenEngine): Promise<void> {
    for (const { name } of await engine.snapshots.list()) await engine.snapshots.remove(name);
  }

  /** Null when the shards have swept all cuts. */
  get unswept(): string | null {
    const shard = this.#parts.servers.shards.find(({ state }) => !state.versions.isEmpty);
    return shard === undefined ? null : `shard ${shard.id} has the cuts ${JSON.stringify(shard.state.versions.cuts)}`;
  }

  async checkNothingLeft(): Promise<void> {
    for (const { id, state } of this.#parts.servers.shards) {
      const [left] = await listVersions(state, { begin: 1, end: Infinity }, null, 1);
      if (left !== undefined) throw new SafetyViolation("nothing is left", `shard ${id} has a version of cut ${left.cut}`);
    }
  }
}

function below(tree: Tree, prefix: string): Tree {
  return Object.fromEntries(Object.entries(tree).filter(([path]) => path.startsWith(prefix)));
}

async function readInto(tree: Record<string, string>, view: ViewQueries, directory: InodeNumber, prefix: string): Promise<void> {
  tree[prefix] = "";
  for (let [cookie, isEnd] = [0, false]; !isEnd;) {
    const page = await view.fetchDirectory(directory, cookie, pageEntries, false);
    const reads = page.entries.map(async ({ name, ino, kind }) => {
      if (kind === "directory") return readInto(tree, view, ino, `${prefix}${name}/`);
      tree[prefix + name] = Buffer.concat((await view.read(ino, 0, 1 << 20)).parts).toString("latin1");
    });
    await Promise.all(reads);
    [cookie, isEnd] = [page.entries.at(-1)?.cookie ?? cookie, page.isEnd];
  }
}
