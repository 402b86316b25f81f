/** One scene with one fault, and perhaps a quota and a snapshot. It keeps its history. */
import { CfsError } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";

import { checkLinearizable, History } from "../../linearizability/index.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import { CallError } from "../together/fuse-link.ts";
import { SafetyViolation } from "../violation.ts";
import { cellModel, isQuery, withFileDivided } from "./cell-model.ts";
import type { Input, Output } from "./cell-model.ts";
import { FileScene } from "./file-scene.ts";
import { NamesScene } from "./names-scene.ts";
import { lookOn } from "./onlooker.ts";
import { QuotaScene } from "./quota-scene.ts";
import { RelayScene } from "./relay-scene.ts";
import type { Scene, Viewed } from "./scene.ts";
import { SeriesScene } from "./series-scene.ts";
import { Writer } from "./writer.ts";
import { mildFaults, victimFaults } from "./writers-site.ts";
import type { Fault, WritersSite } from "./writers-site.ts";

const scenes = [NamesScene, NamesScene, NamesScene, NamesScene, FileScene, FileScene, FileScene, RelayScene, RelayScene, QuotaScene];
const stepsOfEach = 50;
const farLimits = { bytes: 2 ** 36, inodes: 2 ** 24 };

export class SceneRun {
  readonly history: History<Input, Output> = new History();
  readonly fault: Fault;
  stepCount = 0;
  readonly #site: WritersSite;
  readonly #random: SimRandom;
  readonly #top: string;
  readonly #scene: Scene;
  /** A rank, or -1. */
  readonly #victim: number;
  /** What happens when the writers have begun so many steps. */
  readonly #events: { readonly stepCount: number; readonly run: () => void }[] = [];
  #readSnapshot: (() => Promise<void>) | null = null;

  constructor(site: WritersSite, top: string) {
    const { sim, mounts } = site.cluster;
    const random = (this.#random = sim.random.fork(top));
    const Kind = random.fork("series").chance(0.15) ? SeriesScene : random.pick(scenes);
    // Late changes may pass a quota.
    const hasVictim = Kind !== QuotaScene && random.chance(0.4);
    this.#site = site;
    this.#top = top;
    this.#victim = hasVictim ? random.below(mounts.length) : -1;
    this.#scene = new Kind({ sim, random, top, writerCount: mounts.length, hasVictim });
    this.fault = random.pick<Fault>(hasVictim ? victimFaults : mildFaults);
  }

  get title(): string {
    return `${this.#top} (${this.#scene.name}, ${this.fault})`;
  }

  async play(): Promise<void> {
    const [{ cluster, covered }, random] = [this.#site, this.#random];
    const { sim, mounts } = cluster;
    sim.note(0, this.title);
    covered.add(this.#scene.name).add(this.fault);
    const [root, busy] = await cluster.finish("the directories are not made", this.#prepare());
    if (this.#scene.limits !== undefined || random.chance(0.2)) await this.#limit(root);
    // This fills the caches of one kernel.
    if (this.#scene.limits === undefined && random.chance(0.6)) await this.review(random.below(mounts.length));
    const sometime = (run: () => void): unknown => this.#events.push({ stepCount: random.between(10, 40) * mounts.length, run });
    sometime(() => this.#site.disturb(this.fault, mounts[this.#victim] ?? random.pick(mounts), busy));
    if (random.chance(0.3)) sometime(() => void this.#makeSnapshot(root).catch((reason: unknown) => sim.fail(reason)));
    const [thinkMeanUs, syncRate] = [random.pick([200, 2_000, 8_000]), random.pick([0, 0, 0.05])];
    const working = new Set(mounts.map((_, rank) => this.#writer(rank, rank === this.#victim)));
    for (const writer of working) {
      this.#work(writer, thinkMeanUs, syncRate).then(
        () => working.delete(writer),
        (reason: unknown) => sim.fail(explained(writer, reason)),
      );
    }
    await cluster.until(() => {
      const waiting = [...working].map(({ kernel }) => kernel.mounted).filter((mounted) => mounted === mounted.node.mounted);
      return waiting.length === 0 ? null : `the mounts ${waiting.map(({ node }) => node.process.id).join()} wait`;
    });
    await this.#site.calm();
    for (const rank of random.shuffled([...mounts.keys()]).slice(0, 2)) await this.review(rank);
  }

  async review(rank: number): Promise<void> {
    const writer = this.#writer(rank, false);
    const reviewing = this.#scene.review(writer).catch((reason: unknown) => Promise.reject(explained(writer, reason)));
    await this.#site.cluster.finish("a review waits", reviewing);
  }

  async judge(): Promise<void> {
    if (this.#readSnapshot !== null) await this.#site.cluster.finish("a snapshot is not read", this.#readSnapshot());
    const operations = this.history.operations.filter(({ input, output }) => output !== null || !isQuery(input));
    const verdict = checkLinearizable(cellModel, withFileDivided(operations), { turnsMax: 500_000 });
    if (verdict.kind === "linearizable") return;
    if (verdict.kind === "unknown") throw new SafetyViolation("search", `gave up on ${verdict.object} after ${verdict.turns} turns`);
    const show = (list: typeof operations): string =>
      list
        .map((one) => `\n  ${one.calledAt}..${one.answeredAt} on ${one.client}: ${Object.values(one.input).join(" ")} = ${one.output}`)
        .join("");
    throw new SafetyViolation(
      "linearizability",
      `after${show(verdict.placed.slice(-5))}\nno order explains${show(verdict.stuck.slice(0, 5))}`,
    );
  }

  #writer(rank: number, isVictim: boolean): Writer {
    const parts = { sim: this.#site.cluster.sim, kernel: this.#site.kernel(rank), history: this.history };
    return new Writer({ ...parts, random: this.#random.fork(`writer ${rank}`) }, rank, isVictim);
  }

  /** Returns the top, and the directory that has most of the work. */
  async #prepare(): Promise<[InodeNumber, InodeNumber]> {
    const [kernel, top] = [this.#site.kernel(0), this.#top];
    for (const name of ["", "/a", "/b", "/c"]) await kernel.mkdir(top + name).then(() => kernel.syncAll());
    await kernel.writeFile(`${top}/a/file`, Buffer.alloc(0));
    await kernel.syncAll();
    return [await kernel.inodeOf(top), await kernel.inodeOf(`${top}/a`)];
  }

  async #limit(id: InodeNumber): Promise<void> {
    const [{ cluster, engine }, account] = [this.#site, { kind: "directory", id } as const];
    const [{ bytes, inodes }, none] = [this.#scene.limits ?? farLimits, { soft: 0, overSinceSec: 0 }];
    const quota = { ...account, bytes: { ...none, hard: bytes }, inodes: { ...none, hard: inodes }, graceSec: 0 };
    const setting = engine.quotas.set(account, `/${this.#top}`, () => quota);
    await cluster.finish("a quota is not set", setting);
    await cluster.sim.run(cluster.sim.nowUs + 1e6);
  }

  async #work(writer: Writer, thinkMeanUs: number, syncRate: number): Promise<void> {
    const [{ random, kernel }, scene] = [writer, this.#scene];
    const { suspensionCount } = kernel.mounted;
    const looks = this.#random.fork(`onlooker ${writer.rank}`);
    const lookRate = this.#random.fork("onlookers").pick([0, 0.05, 0.4]);
    for (let step = 0; step < stepsOfEach; step++) {
      if (random.chance(0.7)) await kernel.caches.link.pass(random.exponential(thinkMeanUs));
      this.stepCount++;
      for (const { stepCount, run } of this.#events)
        if (stepCount === this.stepCount) this.#site.cluster.sim.queue.schedule(random.below(1_000), run);
      const probe = scene.probes !== undefined && looks.chance(lookRate) ? looks.pick(scene.probes()) : null;
      await Promise.all([scene.step(writer), probe && kernel.caches.link.pass(looks.exponential(200)).then(() => lookOn(writer, probe))]);
      if (writer.mustSync || random.chance(syncRate)) await writer.sync(scene.mayConflict);
    }
    await scene.leave?.(writer);
    await writer.sync(scene.mayConflict);
    if (kernel.mounted.suspensionCount === suspensionCount) return;
    if (!writer.isVictim) throw new SafetyViolation("sessions last", `mount ${kernel.mounted.node.process.id} was suspended`);
    this.#site.covered.add("a suspension");
  }

  /** It is read at the end of the run, when all later changes have had their chance to spoil it. */
  async #makeSnapshot(root: InodeNumber): Promise<void> {
    const probes = (this.#scene.probes?.() ?? []).map((probe) => ({ probe, operation: this.history.call(0, probe.input) }));
    try {
      const wanted = { name: this.#top as Name, isScheduled: false };
      const { snapshot, unflushed } = await this.#site.engine.snapshots.create(wanted, async () => ({ root, path: `/${this.#top}` }));
      this.#site.cluster.sim.note(0, "snapshot", snapshot.cut, unflushed.length);
      if (unflushed.length > 0) return;
      for (const { operation } of probes) this.history.answer(operation, "unread");
      this.#site.covered.add("a snapshot");
      this.#readSnapshot = async () => {
        for (const { probe, operation } of probes)
          operation.output = await probe.outputOf(await this.#find(snapshot.cut, root, probe.path));
      };
    } catch (reason) {
      if (!(reason instanceof CfsError) || (reason.code !== "AGAIN" && reason.code !== "TIMED_OUT")) throw reason;
    }
  }

  async #find(cut: number, root: InodeNumber, path: string): Promise<Viewed | null> {
    const view = this.#site.kernel(0).mounted.session.viewAt(cut);
    let ino = root;
    for (const name of path.split("/").slice(1)) {
      const entry = (await view.fetchDirectory(ino, 0, 1_000, false)).entries.find((one) => one.name === name);
      if (entry === undefined) return null;
      ino = entry.ino;
    }
    const inode = await view.fetchInode(ino, false);
    return { mode: inode?.mode ?? -1, read: async (...range) => Buffer.concat((await view.read(ino, ...range)).parts) };
  }
}

function explained({ kernel }: Writer, reason: unknown): unknown {
  if (!(reason instanceof CallError)) return reason;
  return new SafetyViolation("no errors", `${reason.message} on mount ${kernel.mounted.node.process.id}`);
}
