/**
 * An origin with write-back, while servers, drives and the store fail. In half of the runs another
 * program changes the bucket too.
 *
 * Promises: without that program, each read is right, no conflict arises, and after each flush the
 * bucket is the tree, and no deletion or rename passes an earlier upload. With it, each synced
 * write is in the bucket or among the conflicts, unless that program has destroyed it, and cfs
 * destroys no version that it has not shown. In the end the directory shows the bucket.
 */
import { CfsError } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import type { Entry } from "@cfs/namespace";
import { originHandlers, OriginHost } from "@cfs/origin";
import type { CallContext } from "@cfs/rpc";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { coverageByWord, noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { Family, RunOutcome } from "../family.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { drawMountPlan } from "../mount/mount-plan.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { PathShell } from "../mount/path-shell.ts";
import { clusterId } from "../mount/server-node.ts";
import type { ServerNodeParts } from "../mount/server-node.ts";
import { SimCluster } from "../mount/sim-cluster.ts";
import { endlessDriveBytes } from "../mount/sim-drive.ts";
import { SafetyViolation } from "../violation.ts";
import { contentOf, OriginProgram, readTree, summaryOf, top } from "./origin-program.ts";
import { OriginStore } from "./origin-store.ts";

type Calls = ReturnType<typeof originHandlers>;
type Files = ReadonlyMap<string, Buffer | null>;

const prefix = "set/";
const path = `/${top}`;
const troubleUs = 25e6;
const callTimeoutUs = 20e6;
const planted: Readonly<Record<string, (run: OriginsRun) => void>> = {
  /** Requests go without their conditions. */
  writeBlindly: ({ store }) => void (store.obeysConditions = false),
  /** A restored cluster takes itself for the first one. */
  writeAfterRestore: (run) => void (run.onHost = ({ node }) => void Object.assign(node.parts, { clusterId })),
  /** A request without an answer counts as one that never arrives. */
  forgetRequests: (run) => void (run.onHost = ({ node }) => void Object.assign(node.parts, { doubtMs: 0 })),
  /** An old answer of the bucket counts as a new one. */
  listWithoutFence: (run) => void (run.onHost = ({ node }) => void (node.fences.note = () => undefined)),
};

class OriginsRun {
  readonly cluster: SimCluster;
  readonly store: OriginStore;
  onHost: (host: OriginHost) => void = () => undefined;
  readonly covered = new Set<string>();
  checkCount = 0;
  faultCount = 0;
  program: OriginProgram | null = null;
  #clusterId = clusterId;
  readonly #random: SimRandom;
  readonly #isAlone: boolean;
  readonly #hosts = new WeakMap<OpenEngine["workers"], OriginHost>();
  /** The ETags that files have shown. */
  readonly #shown = new Set<string>();
  /** What the other program has replaced or deleted. */
  readonly #destroyed: Buffer[] = [];

  constructor(sim: Simulation) {
    const random = (this.#random = sim.random.fork("origins"));
    const shape = { serverCount: random.pick([1, 1, 3]), placement: { shardCount: 3, isScattered: true } };
    const sizes = {
      logFileBytes: 4 << 20,
      logChunkBytes: 2 << 20,
      recordBytes: 512 << 10,
      packedRecordsMin: random.below(2),
      wrongSegmentRate: 0,
    };
    const plan = { ...drawMountPlan(random), ...shape, ...sizes, sessionKeepMs: undefined };
    const openTier: ServerNodeParts["openTier"] = (engine, parts, process) => {
      const host = new OriginHost({
        ...parts,
        engine,
        clusterId: this.#clusterId,
        tier: () => null,
        doubtMs: 40_000,
        openBucket: (access) => this.store.connect(process, access),
      });
      this.#hosts.set(engine.workers, host);
      this.onHost(host);
      return { start: async () => undefined, close: () => host.close() };
    };
    this.#isAlone = random.chance(0.5);
    this.store = new OriginStore(sim);
    this.store.hasLateRequests = !this.#isAlone && random.chance(0.5);
    this.store.onLoss = (key, { etag, token, bytes }) => {
      if (token === "" && bytes.length > 0 && !this.#shown.has(etag))
        sim.fail(new SafetyViolation("only seen versions go", `${key} had ${summaryOf(bytes)}`));
    };
    this.cluster = new SimCluster({ sim, plan, rules: standardMountRules, openTier, onApplied: (_shard, entry) => this.#see(entry) });
  }

  #see({ command }: Entry): void {
    if (command.type !== "changeOrigin") return;
    const { change } = command;
    if (change.kind === "files") for (const { etag } of change.added) this.#shown.add(etag);
    if (change.kind === "step" && change.step.kind === "conflict") this.#shown.add(change.step.winner?.etag ?? "");
    this.covered.add(change.kind === "step" ? change.step.kind : change.kind);
  }

  #pause(durationUs: number): Promise<void> {
    return new Promise((resolve) => this.cluster.sim.queue.schedule(Math.ceil(durationUs), resolve));
  }

  /** On the coordinator. Null after a failure, and if no answer comes. */
  async #call<Result>(what: string, work: (calls: Calls, context: CallContext) => Promise<Result>): Promise<Result | null> {
    const { sim, servers } = this.cluster;
    const host = servers.engine && this.#hosts.get(servers.engine.workers);
    if (host === undefined) return this.#pause(100_000).then(() => null);
    const end = new AbortController();
    const calling = work(
      originHandlers(host, async function* () {}),
      { signal: end.signal } as CallContext,
    ).catch((reason: unknown) => {
      if (!(reason instanceof CfsError) && !end.signal.aborted) sim.fail(reason);
      sim.note(0, what, "fails", String(reason));
      return null;
    });
    const result = await Promise.race([calling, this.#pause(callTimeoutUs).then(() => null)]);
    end.abort();
    sim.note(0, what, result === null ? "has not ended" : "has ended");
    return result;
  }

  async #job(name: "originFlush" | "originEvict" | "originRefresh" | "originRemove"): Promise<boolean> {
    const follow = async (calls: Calls, context: CallContext): Promise<true> => {
      for await (const step of calls[name]({ path, isAll: true, force: false }, context)) this.covered.add(step.phase || "no phase");
      return true;
    };
    return (await this.#call(name, follow)) !== null;
  }

  async #insist(name: "originFlush" | "originEvict" | "originRefresh" | "originRemove"): Promise<void> {
    const insisting = async (): Promise<void> => {
      while (!(await this.#job(name))) await this.#pause(500_000);
    };
    await this.cluster.finish(`${name} does not end`, insisting());
  }

  async tell(): Promise<void> {
    const [{ cluster, store }, random] = [this, this.#random];
    const { obeysConditions } = store;
    await cluster.start();
    const mounts = await cluster.finish("the mounts wait", Promise.all([cluster.mount(), cluster.mount()]));
    const program = (this.program = new OriginProgram(cluster.sim, mounts, this.#isAlone));
    for (let count = random.below(14); count > 0; count--) {
      const [key, bytes] = [program.newPath(random.chance(0.4)), contentOf(random, `i${count};`)];
      program.tree.set(key, key.endsWith("/") ? null : { bytes, tokens: [] });
      program.order.arrive(key, bytes, false);
      store.set(prefix + key, key.endsWith("/") ? Buffer.alloc(0) : bytes);
    }
    for (const key of store.objects.keys()) if (!this.#isEmpty(key.slice(prefix.length)) && random.chance(0.7)) store.objects.delete(key);
    const options = {
      path,
      url: `s3://bucket/${prefix}`,
      hasWriteBack: true,
      refreshMs: random.pick([1_000, 1_000, 60_000]),
      sizeBytes: random.pick([0, 10_000]),
    };
    store.obeysConditions = true;
    if (
      (await cluster.finish(
        "add waits",
        this.#call("add", async (calls, context) => calls.originAdd(options, context)),
      )) === null
    )
      throw new SafetyViolation("calls succeed", "the origin was not added");
    Object.assign(store, { obeysConditions, slowRate: random.pick([0, 0.1, 0.3]), faultRate: random.pick([0, 0.03, 0.15]) });
    if (this.#isAlone) store.onChange = (...change) => this.#checkOrder(program, ...change);
    const endUs = cluster.sim.nowUs + troubleUs;
    await cluster.finish(
      "the program waits",
      Promise.all([this.#work(program, endUs), this.#trouble(endUs), this.#meddle(program, endUs)]),
    );
    store.faultRate = 0;
    await cluster.finish("open files wait", program.closeAll());
    if (store.hasLateRequests) await this.#deliverLate(program).then(() => this.#deliverAfterDeletion(program));
    await this.#checkEnd(program, random.pick(mounts));
  }

  /** Chance hardly ever brings a key back to the ETag that a late request waits for. */
  async #deliverLate(program: OriginProgram): Promise<void> {
    const { cluster, store } = this;
    const steps = program.goAndReturn("late");
    for (let step; !(step = await cluster.finish("the program waits", steps.next())).done;) {
      await this.#insist("originFlush");
      await cluster.sim.run(cluster.sim.nowUs + 2e6);
      if (step.value === "first") store.withheld = { key: `${prefix}late` };
    }
    await this.#insist("originEvict");
    store.withheld?.arrive?.();
    await cluster.sim.run(cluster.sim.nowUs + 30e6);
  }

  /** The first upload of a file arrives when the file has been sent again, and deleted. */
  async #deliverAfterDeletion(program: OriginProgram): Promise<void> {
    const [{ cluster, store }, key] = [this, `${prefix}deleted`];
    store.withheld = { key };
    for (const steps = program.comeAndGo("deleted"); !(await cluster.finish("the program waits", steps.next())).done;)
      await this.#insist("originFlush");
    store.withheld.arrive?.();
    await this.#insist("originRefresh");
    await cluster.sim.run(cluster.sim.nowUs + 20e6);
    if (store.objects.has(key)) throw new SafetyViolation("deleted objects stay away", `a late request has made ${key} again`);
  }

  #checkOrder({ order }: OriginProgram, key: string, bytes: Uint8Array | null, old: Buffer | undefined): void {
    try {
      this.checkCount += order.check(key.slice(prefix.length), bytes, old, (path) => this.store.objects.get(prefix + path)?.bytes);
    } catch (violation) {
      this.cluster.sim.fail(violation);
    }
  }

  /** A file, or a directory without entries. */
  #isEmpty(key: string): boolean {
    return !key.endsWith("/") || ![...(this.program?.tree.keys() ?? [])].some((other) => other !== key && other.startsWith(key));
  }

  async #work(program: OriginProgram, endUs: number): Promise<void> {
    const [{ sim }, random] = [this.cluster, this.#random];
    const [thinkMeanUs, jobRate] = [random.pick([100_000, 400_000]), random.pick([0.03, 0.1, 0.4])];
    while (sim.nowUs < endUs) {
      await program.step();
      if (random.chance(0.5)) await this.#pause(random.chance(0.02) ? 6e6 : random.exponential(thinkMeanUs));
      if (random.chance(jobRate))
        this.#job(random.pick(["originFlush", "originFlush", "originRefresh", "originEvict"] as const)).catch((reason: unknown) =>
          sim.fail(reason),
        );
      else if (random.chance(0.04) && (await this.#job("originFlush")) && this.#isAlone) this.#checkBucket(program);
    }
  }

  /** One fault at a time. Each ends. */
  async #trouble(endUs: number): Promise<void> {
    const [{ sim, servers, wires }, random, { store }] = [this.cluster, this.#random, this];
    for (const meanUs = random.pick([2e6, 5e6, 30e6]); ; this.faultCount++) {
      await this.#pause(Math.min(random.exponential(meanUs), Math.max(0, endUs - sim.nowUs)));
      if (sim.nowUs >= endUs) return;
      if (this.#isAlone && random.chance(0.05)) return this.#restore();
      const [kind, server] = [random.pick(["kill", "kill", "power", "break", "outage", "full"] as const), random.pick(servers.list)];
      sim.note(0, "trouble", kind, server.process.id);
      this.covered.add(kind);
      if (kind === "kill" || kind === "power") server.crash(kind);
      if (kind === "break") wires.break(server.process);
      store.isDown = kind === "outage";
      for (const one of kind === "full" ? servers.list : []) one.freeBytes = 0;
      await this.#pause(Math.min(6e6, random.exponential(random.pick([0.3e6, 3e6]))));
      if (!server.process.isUp) server.start();
      store.isDown = false;
      for (const one of servers.list) one.freeBytes = endlessDriveBytes;
    }
  }

  /** For an origin, a cluster that is restored from its tier only has another id. */
  async #restore(): Promise<void> {
    const [{ servers }, { store }] = [this.cluster, this];
    this.#clusterId += "0";
    for (const server of servers.list) server.crash("kill");
    await this.#pause(500_000);
    store.isGuarded = true;
    for (const server of servers.list) server.start();
    await this.#pause(10e6);
    Object.assign(store, { isGuarded: false, faultRate: 0 });
    const request = { path, url: `s3://bucket/${prefix}`, hasWriteBack: true };
    while ((await this.#call("add", async (calls, context) => calls.originAdd(request, context))) === null) await this.#pause(500_000);
    this.covered.add("restore");
  }

  async #meddle(program: OriginProgram, endUs: number): Promise<void> {
    const [{ sim }, random, { store }] = [this.cluster, this.#random.fork("other program"), this];
    for (let count = 0; !this.#isAlone && sim.nowUs < endUs; count++) {
      await this.#pause(random.exponential(700_000));
      const key = random.chance(0.5) && store.objects.size > 0 ? random.pick([...store.objects.keys()]) : prefix + program.newPath(false);
      this.#destroyed.push(store.objects.get(key)?.bytes ?? Buffer.alloc(0));
      store.set(key, key.endsWith("/") || random.chance(0.3) ? null : contentOf(random, `o${count};`));
    }
  }

  /** With the directories that its keys imply. */
  get #bucketFiles(): Files {
    const files = new Map<string, Buffer | null>();
    for (const [whole, { bytes }] of this.store.objects) {
      const key = whole.slice(prefix.length);
      for (const { index } of key.matchAll(/\//g)) files.set(key.slice(0, index + 1), null);
      if (!key.endsWith("/") && !key.startsWith(".cfs-probe-")) files.set(key, bytes);
    }
    return files;
  }

  #mustEqual(promise: string, found: Files, wanted: Files): void {
    for (const key of new Set([...found.keys(), ...wanted.keys()])) {
      const [one, other] = [found.get(key), wanted.get(key)];
      this.checkCount++;
      if (one && other ? !one.equals(other) : one !== other)
        throw new SafetyViolation(promise, `${key} is ${summaryOf(one)}, and not ${summaryOf(other)}`);
    }
  }

  #checkBucket({ tree }: OriginProgram): void {
    this.#mustEqual("a flush sends all", this.#bucketFiles, new Map([...tree].map(([key, file]) => [key, file && file.bytes])));
  }

  async #checkEnd(program: OriginProgram, mounted: Mounted): Promise<void> {
    const { cluster } = this;
    const { servers } = cluster;
    await this.#insist("originFlush");
    if (this.#isAlone) this.#checkBucket(program);
    const recordCount = (): number => {
      const id = (servers.engine && this.#hosts.get(servers.engine.workers))?.node.settings[0]?.id;
      return id === undefined ? 1 : servers.shards.reduce((sum, { state }) => sum + state.origins.sums(id).recordCount, 0);
    };
    await cluster.until(() => servers.unsettled ?? (recordCount() > 0 ? "write-back keeps records" : null));
    for (const name of ["originRefresh", "originEvict"] as const) await this.#insist(name);
    mounted.session.checkLeases();
    const all = [...(await cluster.finish("the tree is to be read", readTree(new PathShell(mounted.vfs))))];
    const { kept = [], shown = [] } = Object.groupBy(all, ([key]) =>
      key.startsWith(".cfs-conflicts") && !this.#isAlone ? "kept" : "shown",
    );
    const files = this.#bucketFiles;
    this.#mustEqual("the directory shows the bucket", new Map(shown), files);
    for (const [key, file] of program.tree)
      for (const token of file?.tokens ?? [])
        if (![files.get(key), ...kept.map(([, bytes]) => bytes), ...this.#destroyed].some((bytes) => bytes?.includes(token)))
          throw new SafetyViolation("synced writes stay", `${token} of ${key} is nowhere`);
    await cluster.until(() => servers.unsettled);
    await cluster.finish("the state is to be checked", servers.check());
    if (kept.length > 1) return;
    await this.#insist("originRemove");
    this.#mustEqual("a removal deletes no object", this.#bucketFiles, files);
  }
}

export const originsFamily: Family = {
  name: "origins",
  about: "a bucket with write-back: another writer, kills, full drives, and a store that fails",
  planted: Object.keys(planted),
  coverage: coverageByWord,
  async run(seed, options): Promise<RunOutcome> {
    const sim = simulationOf(seed, options);
    const run = new OriginsRun(sim);
    planted[options.planted ?? ""]?.(run);
    const violation = await run.tell().then(
      () => null,
      (reason: unknown) => noteViolation(sim, reason),
    );
    const { checkCount, faultCount, program } = run;
    return outcomeOf(sim, { checkCount, faultCount, operationCount: program?.callCount ?? 0, violation, covered: [...run.covered] });
  },
};
