/**
 * One seed of servers with their mounts: trouble, then calm, then the verdict.
 *
 *   begin:   a first mount makes the files
 *   trouble: all mounts work, and what the plan says goes wrong
 *   calm:    faults end; everybody is answered within a bound, and everything is durable
 *   verdict: all servers lose power once more; what a new mount finds then belongs to the history
 */
import { assert, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";

import type { Shards } from "@cfs/engine";
import type { OpenEngine } from "@cfs/engine/testing";
import type { Sharing } from "@cfs/session/server";
import { noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { RunOptions, RunOutcome } from "../family.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import { until, within } from "../waits.ts";
import { EffectWatch } from "./effect-watch.ts";
import { FeedWatch } from "./feed-watch.ts";
import { LateWatch } from "./late-watch.ts";
import { LeaseWatch } from "./lease-watch.ts";
import { LockUser } from "./lock-user.ts";
import { LockWatch } from "./lock-watch.ts";
import { checkLostFound } from "./lost-found-check.ts";
import { MountHistory } from "./mount-history.ts";
import { MountNode } from "./mount-node.ts";
import type { Mounted, MountNodeParts } from "./mount-node.ts";
import { drawMountPlan } from "./mount-plan.ts";
import type { MountPlan, MountTrouble } from "./mount-plan.ts";
import type { MountRules } from "./mount-rules.ts";
import { MountUser, nameCount, superuser } from "./mount-user.ts";
import type { Places } from "./mount-user.ts";
import { Moves } from "./moves.ts";
import { ServerGroup } from "./server-group.ts";
import type { ServerNode } from "./server-node.ts";
import { SimWires } from "./sim-connection.ts";
import { SnapshotWatch } from "./snapshot-watch.ts";

const beginMaxUs = 30e6;
const workInOutageUs = 6e6;
const storyMountCount = 2;
/** The trimmer and the compactor have had their turns after this. */
const workersUs = 12e6;

export async function runMount(
  seed: number,
  options: RunOptions,
  rules: MountRules,
  drawPlan: (random: SimRandom) => MountPlan = drawMountPlan,
): Promise<RunOutcome> {
  const sim = simulationOf(seed, options);
  const run = new MountRun(sim, rules, drawPlan(sim.random.fork("plan")));
  let violation: Error | null = null;
  try {
    await run.tell();
  } catch (reason) {
    violation = noteViolation(sim, reason);
  }
  sim.note(0, "end", sim.queue.runCount);
  const { history, faultCount } = run;
  return outcomeOf(sim, {
    checkCount: run.checkCount,
    operationCount: history.answeredCount,
    faultCount,
    violation,
    covered: [...run.moves.covered],
  });
}

class MountRun {
  readonly history: MountHistory = new MountHistory();
  readonly moves: Moves;
  faultCount = 0;
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  readonly #plan: MountPlan;
  readonly #wires: SimWires;
  readonly #servers: ServerGroup;
  readonly #mounts: MountNode[] = [];
  readonly #users: Map<MountNode, MountUser> = new Map();
  readonly #lockUsers: Map<MountNode, readonly LockUser[]> = new Map();
  readonly #locks: LockWatch;
  readonly #leases: LeaseWatch;
  readonly #effects: EffectWatch;
  readonly #late: LateWatch;
  readonly #snapshots: SnapshotWatch | null;
  readonly #feed: FeedWatch | null;
  /** The mounts whose network is away. */
  readonly #cutOff: Set<number> = new Set();
  #areApart: (one: number, other: number) => boolean = () => false;
  #epoch = 0;
  readonly #observed = new WeakSet<Sharing>();
  #wasDark = false;
  #places: Places | null = null;
  #phase: "begin" | "trouble" | "outage" | "calm" = "begin";

  constructor(sim: Simulation, rules: MountRules, plan: MountPlan) {
    this.#sim = sim;
    this.#locks = new LockWatch((reason) => sim.fail(reason));
    this.#random = sim.random.fork("trouble");
    this.#plan = plan;
    this.#late = new LateWatch({ history: this.history, places: () => this.#places as Places, recordBytes: plan.recordBytes });
    this.#wires = new SimWires(sim, sim.random.fork("wires"), rules.reorder);
    this.#leases = new LeaseWatch(this.#wires);
    this.#effects = new EffectWatch(sim, this.history);
    const parts = { sim, wires: this.#wires, rules, plan: this.#plan, logger: (who: number) => sim.logger(who) };
    this.#servers = new ServerGroup({
      ...parts,
      onApplied: (shard, entry, outcome, place) => {
        const [{ clientId, seq, command }, effects] = [entry, this.#effects.applied(shard, entry, outcome, place)];
        const victim = command.type === "decide" ? this.moves.victimOf(shard, effects) : undefined;
        if (victim !== undefined) this.#loseAnswer(victim);
        if (shard === 0 && command.type === "closeSession") this.#leases.ended.add(command.clientId);
        if (clientId !== null && outcome.errno === 0) this.history.applied(clientId, shard, seq);
        if (command.type === "closeSession") this.#locks.sessionEnded(command.clientId);
      },
      observe: (shards, sharing) => this.#observe(shards, sharing),
    });
    this.moves = new Moves(parts, this.#servers);
    const snapshots = (this.#snapshots = plan.snapshots ? new SnapshotWatch({ sim, plan: plan.snapshots, servers: this.#servers }) : null);
    this.#feed = plan.hasFeed === true ? new FeedWatch(sim, this.#servers) : null;
    const add = (own: Pick<MountNodeParts, "history" | "late" | "onMounted">): void => {
      const id = plan.serverCount + this.#mounts.length + 1;
      this.#mounts.push(new MountNode({ ...parts, random: sim.random.fork(`mount ${id}`), wasDark: () => this.#wasDark, ...own }, id));
    };
    for (let count = 0; count < plan.mountCount; count++)
      add({ history: this.history, late: this.#late, onMounted: (mount) => this.#mounted(mount) });
    // Stories have a model of their own.
    const history = { submitted: () => undefined, promised: () => undefined };
    for (let count = 0; snapshots !== null && count < storyMountCount; count++)
      add({ history, onMounted: (mount) => snapshots.tell(mount) });
  }

  #loseAnswer(server: ServerNode): void {
    this.#wires.died(server.process);
    this.#sim.queue.schedule(0, () => server.process.state !== "down" && server.crash("kill"));
    this.#undo(100_000, () => server.process.state === "down" && server.start());
  }

  #observe(shards: Shards, sharing: Sharing): void {
    const { list, team } = shards;
    this.#leases.observe(shards, sharing);
    this.#wasDark ||= !team.isWhole;
    if (!this.#observed.has(sharing)) {
      this.#locks.observe(sharing);
      this.#observeWaits(sharing);
      this.moves.observe(sharing, () => this.#phase === "trouble");
    }
    this.#observed.add(sharing);
    // A node that has stood still may open its engine after the next epoch has begun.
    if (team.epoch < this.#epoch) return;
    this.#epoch = team.epoch;
    try {
      for (const { id, state } of list) this.history.found(id - 1, state);
    } catch (reason) {
      this.#sim.fail(reason);
    }
  }

  /** No mount would know such a lease, so it can block its slot forever. */
  #observeWaits(sharing: Sharing): void {
    const take = sharing.take.bind(sharing);
    sharing.take = (client, wanted, granted) => {
      let isOver = false;
      const cancel = take(client, wanted, (leases) => {
        if (isOver) this.#sim.fail(new SafetyViolation("no lost leases", `client ${client} got a lease after its request had ended`));
        granted(leases);
      });
      return () => {
        isOver = true;
        cancel();
      };
    };
  }

  get checkCount(): number {
    return (
      this.history.checkCount +
      this.#locks.checkCount +
      this.#leases.checkCount +
      this.#effects.checkCount +
      this.#late.checkCount +
      (this.#snapshots?.checkCount ?? 0) +
      (this.#feed?.checkCount ?? 0)
    );
  }

  async tell(): Promise<void> {
    const [first, ...others] = this.#mounts;
    assert(first !== undefined, "there are mounts");
    const { serverCount, lateCount, troubleUs, calmUs } = this.#plan;
    const { list } = this.#servers;
    for (const server of list.slice(0, serverCount - lateCount)) server.start();
    if (lateCount === 0) await until(this.#sim, beginMaxUs, () => this.#servers.unsettled);
    if (this.#feed !== null) await within(this.#sim, beginMaxUs, "the feed is to start", this.#feed.start());
    first.isEarlier = this.#plan.olderMount === "always";
    first.start();
    await until(this.#sim, beginMaxUs, () => (this.#places === null ? "the files are not there" : null));
    this.#phase = "trouble";
    for (const late of list.slice(serverCount - lateCount)) this.#undo(troubleUs / 4, () => late.process.state === "down" && late.start());
    for (const node of others) node.start();
    this.#wires.delayMeanUs = this.#plan.delayMeanUs;
    for (const [kind, meanUs] of this.#plan.meanUsBetween) this.#later(kind as MountTrouble, meanUs);
    this.#snapshots?.start();
    await this.moves.pass(this.#users);
    await this.#longOutage();
    await this.#calm();
    await this.#lookAgain();
    await until(this.#sim, calmUs, () => this.#servers.unsettled);
    await within(this.#sim, calmUs, "the state is to be checked", this.#servers.check());
    if (this.#feed !== null)
      await within(this.#sim, calmUs, "the feed is to be read", this.#feed.judge(this.#servers.engine as OpenEngine));
    if (this.#snapshots !== null) await this.#judgeSnapshots(this.#snapshots, first);
    this.history.judge();
  }

  async #judgeSnapshots(snapshots: SnapshotWatch, reader: MountNode): Promise<void> {
    const { calmUs } = this.#plan;
    await this.#sim.run(this.#sim.nowUs + workersUs);
    await until(this.#sim, calmUs, () => this.#servers.unsettled);
    const engine = this.#servers.engine as OpenEngine;
    await within(this.#sim, calmUs, "the snapshots are to be read", snapshots.readAll((reader.mounted as Mounted).session, engine));
    await within(this.#sim, calmUs, "the snapshots are to be deleted", snapshots.removeAll(engine));
    await until(this.#sim, calmUs, () => this.#servers.unsettled ?? snapshots.unswept);
    await within(this.#sim, calmUs, "the versions are to be listed", snapshots.checkNothingLeft());
    await within(this.#sim, calmUs, "the state is to be checked", this.#servers.check());
  }

  #mounted(mount: Mounted): void {
    this.#leases.watch(mount);
    this.#effects.watch(mount);
    if (this.#places === null) {
      this.#makePlaces(mount).catch((reason: unknown) => this.#sim.fail(reason));
      return;
    }
    this.#begin(mount, this.#places);
  }

  async #makePlaces({ vfs }: Mounted): Promise<void> {
    const make = async (parent: InodeNumber, name: string, kind: "file" | "directory"): Promise<InodeNumber> => {
      const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null };
      return (await vfs.makeNode(parent, name as Name, node, superuser)).attributes.ino;
    };
    const [names, files]: [InodeNumber[], InodeNumber[]] = [[], []];
    const count = Math.min(3, this.#plan.placement.shardCount);
    const folders: InodeNumber[] = [];
    for (let number = 0; number < count; number++) {
      names.push(await make(number === 2 ? (names[0] as InodeNumber) : rootInode, `names${number}`, "directory"));
      folders.push(await make(rootInode, `files${number}`, "directory"));
    }
    // In a cluster, files of the root lie in another shard than their names.
    if (this.#plan.serverCount > 1 && this.#sim.random.fork("root").chance(0.25)) names[0] = folders[0] = rootInode;
    for (let file = 0; file < this.#plan.fileCount; file++)
      files.push(await make(folders[file % count] as InodeNumber, `file${file}`, "file"));
    await vfs.syncAll();
    this.#places = { names, files, nextValue: 1 };
    const [first] = this.#mounts;
    if (first?.mounted) this.#begin(first.mounted, this.#places);
  }

  #begin(mount: Mounted, places: Places): void {
    const random = this.#sim.random.fork(`user ${mount.node.process.id} ${mount.life}`);
    const user = new MountUser({ sim: this.#sim, random, plan: this.#plan, history: this.history, places }, mount);
    this.#users.set(mount.node, user);
    const lockUsers = this.#plan.hasLocks ? [1, 2].map((number) => this.#lockUser(mount, places, number)) : [];
    this.#lockUsers.set(mount.node, lockUsers);
    for (const one of [user, ...lockUsers]) {
      if (this.#phase === "calm") one.stop();
      one.work().catch((reason: unknown) => this.#sim.fail(reason));
    }
  }

  #lockUser(mount: Mounted, places: Places, number: number): LockUser {
    const random = this.#sim.random.fork(`locks ${mount.node.process.id} ${mount.life} ${number}`);
    const parts = { sim: this.#sim, random, watch: this.#locks, places, keptMeanUs: this.#plan.lockKeptMeanUs };
    return new LockUser(parts, mount, number);
  }

  #later(kind: MountTrouble, meanUs: number): void {
    this.#sim.queue.schedule(this.#random.exponential(meanUs), () => {
      if (this.#phase !== "trouble") return;
      if (this.moves.isLull) return this.#later(kind, meanUs);
      this.faultCount++;
      this.#disturb(kind);
      this.#later(kind, meanUs);
    });
  }

  #disturb(kind: MountTrouble): void {
    const random = this.#random;
    const mount = random.pick(this.#mounts);
    const { list } = this.#servers;
    const server = list[(this.#plan.victim ?? 0) - 1] ?? random.pick(list);
    this.#sim.note(0, "trouble", kind, server.process.id, mount.process.id);
    switch (kind) {
      case "killServer":
      case "losePower":
        if (server.process.state === "down") return;
        server.crash(kind === "killServer" ? "kill" : "power");
        return this.#undo(random.pick([50_000, 500_000, 4_000_000]), () => server.process.state === "down" && server.start());
      case "break":
        return this.#wires.break(mount.process);
      case "breakAll":
        return this.#wires.break(null);
      case "killMount":
        if (mount.process.state === "down") return;
        this.#endMount(mount);
        return this.#undo(random.pick([50_000, 1_000_000, 5_000_000]), () => mount.process.state === "down" && mount.start());
      case "pauseMount":
      case "pauseServer": {
        const { process } = kind === "pauseMount" ? mount : server;
        if (!process.isUp) return;
        process.pause();
        return this.#undo(random.pick([100_000, 1_500_000, 5_000_000]), () => process.state === "paused" && process.resume());
      }
      case "partition":
      case "cutLink":
        return this.#partition(kind, server.process.id);
      case "loseMajority":
        return this.#loseMajority();
      case "outage":
        this.#setCutOff(mount, true);
        return this.#undo(random.pick([1e6, 4e6, 8e6]), () => this.#setCutOff(mount, false));
      case "drain":
        return this.#servers.toggleDrain(server.process.id);
      case "delay":
        this.#wires.delayMeanUs = this.#plan.delayMeanUs * 4 ** (random.next() * 4 - 1);
        return;
      default:
        return this.moves.disturb(kind, server, mount);
    }
  }

  /** Most voters of a shard are away for so long that an epoch begins without it. */
  #loseMajority(): void {
    const shards = this.#servers.shardVoters;
    if (shards.length === 0 || this.#servers.engine?.shards.team.isWhole !== true) return;
    const voters = this.#random.pick(shards);
    const side = voters.slice(voters.length === 7 ? -4 : -3);
    this.#setApart((one, other) => side.includes(one) !== side.includes(other));
    this.#sim.queue.schedule(this.#random.between(8, 20) * 1e6, () => this.#phase === "trouble" && this.#setApart(() => false));
  }

  /** Cuts off the server with some others, or from one other server or mount. */
  #partition(kind: "partition" | "cutLink", server: number): void {
    const random = this.#random;
    const { keepsSessions, serverCount } = this.#plan;
    const ids = [...(this.#plan.victim === null ? this.#servers.list : []), ...(keepsSessions ? [] : this.#mounts)].map(
      ({ process }) => process.id,
    );
    if (ids.length === 0) ids.push(server);
    const side = new Set([server, ...(kind === "cutLink" ? [random.pick(ids)] : ids.filter(() => random.chance(0.25)))]);
    this.#sim.note(0, kind, [...side].join());
    const areApart = (one: number, other: number): boolean =>
      kind === "cutLink" ? one !== other && side.has(one) && side.has(other) : side.has(one) !== side.has(other);
    this.#setApart((one, other) => areApart(one, other) && !(keepsSessions && Math.max(one, other) > serverCount));
    this.#undo(random.pick([500_000, 3_000_000, 12_000_000]), () => this.#setApart(() => false));
  }

  #setApart(areApart: (one: number, other: number) => boolean): void {
    this.#areApart = areApart;
    this.#wires.partition((one, other) => this.#cutOff.has(one) || this.#cutOff.has(other) || areApart(one, other));
  }

  #setCutOff({ process }: MountNode, isCutOff: boolean): void {
    if (isCutOff) this.#cutOff.add(process.id);
    else this.#cutOff.delete(process.id);
    this.#setApart(this.#areApart);
  }

  /** The others work for some seconds. Then the mount that is away sleeps, and only time passes. */
  async #longOutage(): Promise<void> {
    const { longOutageUs } = this.#plan;
    if (longOutageUs === 0) return;
    const [mount, endUs] = [this.#random.pick(this.#mounts), this.#sim.nowUs + longOutageUs];
    this.#phase = "outage";
    this.#sim.note(0, "long outage", mount.process.id, longOutageUs);
    this.#cutOff.clear();
    this.#setCutOff(mount, true);
    await this.#sim.run(Math.min(endUs, this.#sim.nowUs + workInOutageUs));
    this.#stopPrograms();
    if (mount.process.isUp) mount.process.pause();
    await this.#sim.run(endUs);
  }

  #stopPrograms(): void {
    this.#snapshots?.stop();
    for (const user of [...this.#users.values(), ...[...this.#lockUsers.values()].flat()]) user.stop();
  }

  #endMount(mount: MountNode): void {
    mount.crash();
    this.#users.delete(mount);
    this.#lockUsers.delete(mount);
  }

  #undo(meanUs: number, work: () => unknown): void {
    this.#sim.queue.schedule(this.#random.exponential(meanUs), () => {
      if (this.#phase === "trouble") work();
    });
  }

  /** All faults end, and so does all work. */
  async #calm(): Promise<void> {
    this.#phase = "calm";
    this.#sim.note(0, "calm");
    this.#wires.delayMeanUs = 200;
    this.#wires.partition(() => false);
    for (const { process } of [...this.#servers.list, ...this.#mounts]) if (process.state === "paused") process.resume();
    for (const node of [...this.#servers.list, ...this.#mounts]) if (node.process.state === "down") node.start();
    this.#stopPrograms();
    await until(this.#sim, this.#plan.calmUs, () => {
      for (const mount of this.#mounts.slice(0, this.#plan.mountCount)) {
        if (this.#users.get(mount)?.isIdle !== true) return `mount ${mount.process.id} waits`;
        if (this.#lockUsers.get(mount)?.some(({ isIdle }) => !isIdle)) return `mount ${mount.process.id} waits for a lock`;
      }
      return this.#snapshots?.waiting ?? null;
    });
    for (const user of this.#users.values()) await within(this.#sim, this.#plan.calmUs, "everything is to be durable", user.sync());
  }

  /** After one more loss of power a mount that knows nothing looks at everything. */
  async #lookAgain(): Promise<void> {
    for (const mount of this.#mounts) this.#endMount(mount);
    for (const server of this.#servers.list) {
      server.crash("power");
      server.start();
    }
    const [first] = this.#mounts;
    assert(first !== undefined, "there are mounts");
    first.start();
    await until(this.#sim, this.#plan.calmUs, () => (this.#users.has(first) ? null : "a new mount waits"));
    const user = this.#users.get(first) as MountUser;
    const look = async (): Promise<void> => {
      for (let file = 0; file < this.#plan.fileCount; file++) await user.act({ kind: "read", file });
      for (let name = 0; name < nameCount; name++) await user.act({ kind: "lookup", name });
      const kept = this.#late.kept.filter(({ clientId, seq }) => this.history.isApplied(clientId, seq));
      await checkLostFound((first.mounted as Mounted).vfs, kept);
    };
    await within(this.#sim, this.#plan.calmUs, "a new mount reads", look());
  }
}
