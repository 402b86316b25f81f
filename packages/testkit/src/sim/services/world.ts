/**
 * The machines of a run: one or two clusters with their clients, and what goes wrong with them.
 * The script runs inside the simulation, and waits only through this class.
 */
import { CfsError, silentLogger } from "@cfs/core";
import type { ErrorCode, InodeNumber, Logger } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { standardRules } from "@cfs/sites";
import { BrowsingVfs, SnapshotFiles } from "@cfs/vfs";
import { SimClock } from "../engine/sim-clock.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Mounted, MountNode } from "../mount/mount-node.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import type { SimSite, SiteVariant } from "../sites/sim-site.ts";
import { SitePair } from "../sites/site-pair.ts";
import { SimTier } from "../space/sim-tier.ts";
import { SafetyViolation } from "../violation.ts";
import type { ServiceBug } from "./planted-services.ts";
import { readTree } from "./seen-tree.ts";
import type { SeenTree } from "./seen-tree.ts";
import { encrypted } from "./sim-encryption.ts";

export type Outcome = "done" | "killed" | CfsError;

const driveBytes = 640 << 20;
/** Other files take the rest. With so much, no trash is purged early and no tier evicts. */
const ownBytes = 480 << 20;
const pollUs = 100_000;
const patienceUs = 120e6;
/** An administrator repeats a command after these. */
const passingCodes: readonly ErrorCode[] = ["UNREACHABLE", "TIMED_OUT", "AGAIN", "INTERRUPTED"];

export class World {
  readonly sim: Simulation;
  readonly random: SimRandom;
  readonly pair: SitePair;
  readonly tier: SimTier;
  /** Those whose drives other programs have filled. */
  readonly full: Set<SimSite> = new Set();
  faultCount = 0;
  /** How often drives have run full. */
  fillCount = 0;
  readonly #disturbed = new Set<SimSite>();

  constructor(sim: Simulation, bug: ServiceBug, isEncrypted: boolean) {
    const rules = { ...standardMountRules, ...bug };
    this.sim = sim;
    this.random = sim.random.fork("script");
    this.tier = new SimTier(sim);
    const engine: MountRules["engine"] = (opened, work) => {
      work.deduper.quietMs = 0;
      rules.engine(opened, work);
    };
    const variant = (name: string, serverCount: number): SiteVariant => ({
      plan: {
        serverCount,
        driveBytes,
        logChunkBytes: 2 << 20,
        recordBytes: 512 << 10,
        packedRecordsMin: this.random.below(2),
        placement: { shardCount: this.random.between(serverCount, 3), isScattered: true },
      },
      rules: { ...rules, engine },
      logger: (who) => this.#logger(name, who),
      ...(isEncrypted && { filterIo: (io, driveId) => encrypted(sim, io, driveId, bug.cipher) }),
    });
    const first: SiteVariant = { ...variant("a", this.random.pick([1, 1, 1, 3])), openTier: (...what) => this.tier.open(...what) };
    this.pair = new SitePair(sim, 1, standardRules, [first, variant("b", 1)]);
  }

  #logger(site: string, who: number): Logger {
    const tell = (message: string, fields = {}): void => this.sim.note(who, `of ${site}:`, message, JSON.stringify(fields));
    return { ...silentLogger, info: tell, warn: tell, error: tell };
  }

  sleep(durationUs: number): Promise<void> {
    return new Promise((resolve) => void this.sim.queue.schedule(durationUs, resolve));
  }

  /** Waits until nothing is missing. The pauses grow, because a look can be costly. */
  async until(promise: string, missing: () => string | null | Promise<string | null>): Promise<void> {
    const beganUs = this.sim.nowUs;
    for (let left = await missing(); left !== null; left = await missing()) {
      const waitedUs = this.sim.nowUs - beganUs;
      if (waitedUs > patienceUs) throw new SafetyViolation(promise, `after ${patienceUs / 1e6} s, ${left}`);
      await this.sleep(Math.max(pollUs, waitedUs / 4));
    }
  }

  async boot(site: SimSite): Promise<void> {
    for (const server of site.servers.list) {
      server.disk.limit(ownBytes);
      server.start();
    }
    await this.until("progress", () => site.servers.unsettled);
    await this.mounted(site.user);
  }

  /** Starts the client if it is down. */
  async mounted(node: MountNode): Promise<Mounted> {
    if (node.process.state === "down") node.start();
    await this.until("progress", () => (node.mounted === null ? `client ${node.process.id} is not connected` : null));
    const mounted = node.mounted as Mounted;
    mounted.session.checkLeases();
    return mounted;
  }

  /** Through the mount of the site that is never killed. */
  async read(site: SimSite, path: string, shownAs: string = path): Promise<SeenTree> {
    const { vfs, session, node } = await this.mounted(site.user);
    const files = new SnapshotFiles(session, new SimClock(node.process, this.sim.queue), vfs);
    return readTree(new BrowsingVfs(vfs, files), path, shownAs);
  }

  async inodeOf(site: SimSite, path: string): Promise<InodeNumber> {
    return (await site.shell.stat(path)).ino;
  }

  /** A command of an administrator. It is repeated if a server fails, so it must allow that. */
  async admin<Result>(site: SimSite, work: (engine: OpenEngine) => Promise<Result>): Promise<Result> {
    for (;;) {
      await this.until("progress", () => (site.servers.engine === undefined ? "no server coordinates" : null));
      const { engine } = site;
      const isGone = (): boolean => site.servers.engine !== engine || engine.shards.team.isOver;
      const answer = Promise.allSettled([(async () => work(engine))()]);
      let settled: Awaited<typeof answer> | void = undefined;
      while (settled === undefined && !isGone()) settled = await Promise.race([answer, this.sleep(pollUs)]);
      const [outcome] = settled ?? [];
      if (outcome?.status === "fulfilled") return outcome.value;
      if (outcome !== undefined && !isGone() && !passingCodes.includes(CfsError.from(outcome.reason).code)) throw outcome.reason;
      await this.sleep(pollUs);
    }
  }

  /** Runs the work on a client until it is durable, unless the client is killed before that. */
  async attempt(site: SimSite, node: MountNode, killRate: number, work: (mounted: Mounted) => Promise<unknown>): Promise<Outcome> {
    const mounted = await this.mounted(node);
    const run = async (): Promise<Outcome> => {
      const [done] = await Promise.allSettled([work(mounted)]);
      const [synced] = await Promise.allSettled([mounted.vfs.syncAll()]);
      const failed = [done, synced].find((one) => one.status === "rejected");
      return failed === undefined ? "done" : CfsError.from(failed.reason);
    };
    const killUs = this.random.chance(killRate) ? this.random.exponential(this.random.pick([1_000, 4_000, 15_000])) : null;
    const outcome = await Promise.race([run(), ...(killUs === null ? [] : [this.sleep(killUs).then((): Outcome => "killed")])]);
    this.sim.note(node.process.id, "result:", String(outcome));
    if (outcome !== "killed") return outcome;
    this.faultCount++;
    // In the longer pause, a retention default locks what it takes for finished.
    await this.end(site, node, this.random.pick([pollUs, 4e6]));
    return outcome;
  }

  /** Kills a client, and ends its session after the pause. */
  async end(site: SimSite, node: MountNode, pauseUs = 0): Promise<void> {
    if (node.process.state === "down") return;
    const { clientId } = (await this.mounted(node)).session;
    node.crash();
    await this.sleep(pauseUs);
    await this.admin(site, ({ sessions }) => sessions.evict(clientId, "it was killed"));
  }

  /** A server dies during the next step, and comes back. */
  killServerSoon(site: SimSite): void {
    if (this.#disturbed.has(site)) return;
    const { random, sim } = this;
    const server = random.pick(site.servers.list);
    const kind = random.pick(["kill", "power"] as const);
    const run = async (): Promise<void> => {
      await this.sleep(random.exponential(random.pick([1_000, 10_000])));
      sim.note(server.process.id, `of ${site.name} ends by`, kind);
      server.crash(kind);
      await this.sleep(random.pick([200_000, 200_000, 4e6]));
      server.start();
      await this.until("progress", () => (site.servers.list.every(({ service }) => service !== null) ? null : "a server does not serve"));
      this.#disturbed.delete(site);
    };
    this.faultCount++;
    this.#disturbed.add(site);
    run().catch((reason: unknown) => sim.fail(reason));
  }

  serversAreBack(): Promise<void> {
    return this.until("progress", () => (this.#disturbed.size === 0 ? null : "a server is away"));
  }

  /** Other programs leave the reserve and a few blocks, or give the space back. */
  async setFull(site: SimSite, isFull: boolean): Promise<void> {
    if (isFull === this.full.has(site)) return;
    this.sim.note(0, `the drives of ${site.name} are`, isFull ? "full" : "free");
    await this.serversAreBack();
    const reserveBytes = await this.admin(site, async ({ capacity }) => capacity.report.drives[0]?.reserveBytes ?? 0);
    const leftBytes = this.random.pick([0, 50_000, 500_000]);
    for (const { disk } of site.servers.list) disk.limit(isFull ? disk.usedBytes + reserveBytes + leftBytes : ownBytes);
    // Each node reports its own drives to the others.
    await this.until("free space is measured", async () => {
      const capacities = site.servers.list.flatMap(({ service }) => service?.engine.capacity ?? []);
      await Promise.allSettled(capacities.map((capacity) => capacity.refresh()));
      return isFull || capacities.every(({ availableBytes }) => availableBytes > ownBytes / 4) ? null : "a server has no space";
    });
    if (isFull) this.fillCount++;
    if (isFull) this.full.add(site);
    else this.full.delete(site);
  }
}
