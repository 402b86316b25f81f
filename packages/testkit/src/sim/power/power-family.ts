/**
 * Power cuts together with damage: the last writes of as many drives as may fail are flipped,
 * zeroed, lost or misplaced. Then the servers boot in any order, and the power may fail again.
 *
 * Promises: each synced write stays; a server that has a sound drive starts; no logs contradict
 * each other; the cluster goes on by itself, at once if each server has started or reported its
 * damage, and otherwise after five minutes. A tree that a job has published is whole.
 */
import { absenceMs, doubtOwnLog } from "@cfs/cluster";
import { shardOf } from "@cfs/namespace";
import { Raft } from "raft-ts";
import { rulesWithBug } from "raft-ts/testing";
import { coverageByWord, noteViolation, outcomeOf, simulationOf } from "../family.ts";
import type { Family } from "../family.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import type { ServerNode } from "../mount/server-node.ts";
import { Job } from "./job.ts";
import { damages } from "./journal-ends.ts";
import { Ledger } from "./ledger.ts";
import { PowerSite } from "./power-site.ts";

const nothing = (): void => undefined;
const inRaft = (bug: string): Partial<MountRules> => ({
  makeRaft: (parts, options) => new Raft({ ...parts, rules: rulesWithBug(bug) }, options),
});

const planted: Readonly<Record<string, Partial<MountRules>>> = {
  /** As up to 0.4.0. */
  neverUnsure: { doubt: () => Promise.resolve() },
  onlyALoneCopyIsUnsure: { doubt: (replicas, copyCount, marks) => doubtOwnLog(replicas, copyCount === 1 ? 1 : 3, marks) },
  anyMajorityAfterAFailure: inRaft("anyMajorityAfterAFailure"),
  keepTheMatchOfWhoForgot: inRaft("keepTheMatchOfWhoForgot"),
  /** A server that is away counts as failed after three seconds. */
  waitTooShort: {
    neighbours: (one) =>
      void Object.assign(one, {
        downMs: (
          (downMs) => (node: number) =>
            100 * downMs(node)
        )(one.downMs.bind(one)),
      }),
  },
  waitForEver: { neighbours: (one) => void (one.downMs = () => 0) },
  /** Nobody hears that a server has found damage. */
  waitForTheDamaged: { neighbours: ({ failed }) => void (failed.declare = nothing) },
  /** A command does not wait for those of other shards that it must not outlast. */
  publishAtOnce: {
    session(session) {
      const submit = session.submit.bind(session);
      session.submit = (seq, command, payload, release, crossing, buffer, basis) =>
        submit(seq, command, payload, release, crossing, buffer, basis);
    },
  },
};

class PowerRun {
  readonly site: PowerSite;
  readonly ledger: Ledger;
  readonly covered = new Set<string>();
  faultCount = 0;

  constructor(site: PowerSite) {
    this.site = site;
    this.ledger = new Ledger(site.random.pick([100, 5_000]));
  }

  async live(): Promise<void> {
    const { site, ledger } = this;
    const { cluster, servers, random } = site;
    this.covered.add(`${servers.length} servers with ${site.driveCount} drives`);
    await cluster.start();
    let isWhole = true;
    for (let round = random.between(1, 2); round > 0 && isWhole; round--) {
      await cluster.until(() => site.unwell);
      const victims = site.aim === "one server" ? [random.pick(servers)] : servers;
      const absent = await this.#damage(victims, await this.#writeUntilTheCut(victims));
      await this.#boot(victims.filter((server) => !absent.includes(server)));
      if (absent.length + site.unheard.size > 0) await cluster.sim.run(cluster.sim.nowUs + absenceMs * 1e3);
      const mounted = await cluster.finish("no mount gets in", cluster.mount());
      await cluster.finish("the reads wait", ledger.check(mounted));
      await cluster.finish("the writes wait", ledger.write(mounted, 3));
      site.mustNotHaveHalted();
      mounted.node.crash();
      for (const server of site.wiped) this.covered.add(site.refused.has(server) ? "damage was found" : "damage was not noticed");
      isWhole = absent.length + site.refused.size === 0;
      site.wiped.clear();
    }
    if (isWhole && servers.length > 1) await this.#publishAtTheCut();
  }

  /** The server for the last change of the job is slow, and the power fails before it has that. */
  async #publishAtTheCut(): Promise<void> {
    const { site } = this;
    const { cluster, servers, random } = site;
    const job = new Job(random);
    await cluster.until(() => site.unwell);
    const mounted = await cluster.finish("no mount gets in", cluster.mount());
    const shard = shardOf(await cluster.finish("the job waits", job.prepare(mounted)), site.shardCount);
    const slow = cluster.servers.engine?.shards.team.ownerOf(shard);
    if (random.chance(0.8)) servers.find(({ process }) => process.id === slow)?.process.pause();
    job.publish(mounted).catch((reason: unknown) => cluster.sim.fail(reason));
    await cluster.sim.run(cluster.sim.nowUs + random.below(300_000));
    site.switchOff(servers);
    mounted.node.crash();
    this.faultCount++;
    for (const server of servers) server.start();
    const reader = await cluster.finish("no mount gets in", cluster.mount());
    this.covered.add((await cluster.finish("the reads wait", job.check(reader))) ? "a tree was published" : "a tree was not published");
  }

  /** Returns the servers, those that the last commits have needed first. */
  async #writeUntilTheCut(victims: readonly ServerNode[]): Promise<ServerNode[]> {
    const { site, ledger } = this;
    const { cluster, servers, random } = site;
    const mounted = await cluster.finish("no mount gets in", cluster.mount());
    const [lastCount, isElection] = [ledger.syncCount + random.between(4, 40), servers.length > 1 && random.chance(0.3)];
    let [holders, spares, commits] = [null as ServerNode[] | null, [] as ServerNode[], site.commits];
    const cut = (): void => {
      if (holders !== null) return;
      holders = random.shuffled(victims).toSorted((one, other) => Number(spares.includes(one)) - Number(spares.includes(other)));
      site.switchOff(victims);
      mounted.node.crash();
    };
    ledger.onSynced = () => {
      if (ledger.syncCount === lastCount - 2 && victims.length > 1) {
        spares = site.sparesOfWritesSince(commits);
        // A moment of delay is enough to leave the last writes on a bare majority.
        if (random.chance(0.8)) for (const { process } of spares) process.pause();
        cluster.sim.queue.schedule(500_000, cut);
      }
      commits = site.commits;
      if (ledger.syncCount !== lastCount) return;
      if (isElection) this.#elect();
      cluster.sim.queue.schedule(isElection ? random.below(3_000) : 0, cut);
    };
    ledger.write(mounted, 200).catch((reason: unknown) => cluster.sim.fail(reason));
    await cluster.sim.run(cluster.sim.nowUs + 120e6, () => holders !== null);
    await cluster.until(() => (holders === null ? "the writes wait" : null));
    return holders ?? [];
  }

  /** So the last writes are terms and votes. */
  #elect(): void {
    const { process, replicas } = this.site.random.pick(this.site.servers);
    this.covered.add("a cut during elections");
    process.after(0, () => replicas?.groups.forEach((group) => replicas.driver.steer(group, (raft) => raft.nominate(process.id))));
  }

  /** Returns the servers that stay away. Each counts as the loss of its drives. */
  async #damage(victims: readonly ServerNode[], holders: ServerNode[]): Promise<ServerNode[]> {
    const { site } = this;
    const { random, driveCount } = site;
    const absent = site.aim === "absence" ? holders.splice(random.below(holders.length), 1) : [];
    let leftCount = site.drivesThatMayFail - absent.length * driveCount;
    for (const server of random.chance(0.8) ? holders : random.shuffled(holders)) {
      const count = Math.min(leftCount, random.chance(0.85) ? driveCount : 1);
      if (count <= 0) break;
      const aimed = site.wiped.size === 0 ? "flipped" : "lost";
      const how = site.aim === "found and unnoticed damage" ? aimed : random.pick([...damages, "lost", "zeroed"] as const);
      await site.damage(server, count, how, random.pick([1, 1, 2, 3, 6, 12]));
      this.covered.add(how);
      this.faultCount++;
      leftCount -= count;
    }
    if (absent.length > 0) this.covered.add("a server stays away");
    this.#late = holders.filter((server) => !site.wiped.has(server)).slice(0, Math.floor(Math.min(victims.length, 5) / 2));
    return absent;
  }

  /** The sound servers with the newest logs. */
  #late: readonly ServerNode[] = [];

  async #boot(servers: readonly ServerNode[]): Promise<void> {
    const { site } = this;
    const { cluster, random } = site;
    const { sim } = cluster;
    for (let isCut = servers.length > 1 && random.chance(0.3); ; isCut = false) {
      const [beganUs, lateUs] = [sim.nowUs, random.chance(0.03) ? 290e6 : random.pick([0, 8e6, 20e6])];
      const isLate = random.chance(0.7) ? (server: ServerNode): boolean => this.#late.includes(server) : (): boolean => random.chance(0.4);
      const boots = servers.map((server) => ({
        server,
        atUs: beganUs + random.pick([0, random.below(2e6)]) + (isLate(server) ? lateUs : 0),
      }));
      site.refused.clear();
      site.unheard.clear();
      const cutUs = isCut ? beganUs + random.below(lateUs + 4e6) : Infinity;
      for (const { server, atUs } of boots.filter((one) => one.atUs < cutUs).toSorted((one, other) => one.atUs - other.atUs)) {
        await sim.run(atUs);
        server.start();
      }
      if (lateUs > 200e6) this.covered.add("boots over five minutes");
      await sim.run(isCut ? cutUs : sim.nowUs + 2e6);
      if (!isCut) return;
      this.covered.add("a second cut");
      this.faultCount++;
      site.switchOff(servers);
      await sim.run(sim.nowUs + 31e6);
    }
  }
}

export const powerFamily: Family = {
  name: "power",
  about: "1, 3 or 6 servers with 1 to 3 drives: a power cut, damage at the ends of the journals, and boots in any order",
  planted: Object.keys(planted),
  coverage: coverageByWord,
  async run(seed, options) {
    const sim = simulationOf(seed, options);
    const run = new PowerRun(new PowerSite(sim, { ...standardMountRules, doubt: doubtOwnLog, ...planted[options.planted ?? ""] }));
    const violation = await run.live().then(
      () => null,
      (reason: unknown) => noteViolation(sim, reason),
    );
    const { ledger, faultCount, covered } = run;
    return outcomeOf(sim, {
      checkCount: ledger.checkCount,
      operationCount: ledger.syncCount,
      faultCount,
      violation,
      covered: [...covered],
    });
  },
};
