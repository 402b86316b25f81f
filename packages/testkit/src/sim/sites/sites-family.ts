/**
 * Two clusters that replicate, with cuts of the link, wrong clocks, quotas, full drives, sealed
 * files, and kills of replicas and servers.
 *
 * Promises: quiet sites are equal, and list the same conflicts. No version goes in silence. A site
 * whose programs write nothing sends no bytes of files, and causes no conflict. The later write
 * wins, and at equal times the first site.
 */
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import { inodeFlag } from "@cfs/namespace";
import { standardRules } from "@cfs/sites";
import type { ReplicaRules } from "@cfs/sites";
import { errorOf } from "../engine/simulation.ts";
import type { Simulation } from "../engine/simulation.ts";
import { outcomeOf, simulationOf } from "../family.ts";
import type { Family, RunOptions, RunOutcome } from "../family.ts";
import { superuser } from "../mount/mount-user.ts";
import { SafetyViolation } from "../violation.ts";
import type { SimSite } from "./sim-site.ts";
import { SitePair } from "./site-pair.ts";
import { SiteUser, tokensIn } from "./site-user.ts";
import type { Decision } from "./site-user.ts";

const plantedBugs: Readonly<Record<string, Partial<ReplicaRules>>> = {
  echo: { isEcho: () => false },
  tieByArrival: { winsTie: () => false },
  cursorBeforeSync: { checkpoint: (makeDurable, saveCursor) => saveCursor().then(makeDurable) },
};

const troubles = [
  "cut",
  "cut",
  "kill",
  "killInMerge",
  "killInMerge",
  "killBehindMerge",
  "skew",
  "server",
  "quota",
  "full",
  "seal",
] as const;
/** A file whose change was refused may travel back. */
const refusing: readonly string[] = ["quota", "full", "seal"];
const troubleUs = 4e6;

function unlessGone(reason: unknown): void {
  if (CfsError.from(reason).code !== "STALE_HANDLE") throw reason;
}

class SitesRun {
  faultCount = 0;
  checkCount = 0;
  readonly users: SiteUser[];
  readonly #pair: SitePair;
  readonly #mode: "both write" | "one writes" | "one way";
  readonly #troubles: readonly (typeof troubles)[number][];

  constructor(sim: Simulation, rules: ReplicaRules) {
    const { random } = sim;
    const nameCount = random.between(2, 5);
    this.#pair = new SitePair(sim, random.pick([1, 1, 1, 3]), rules);
    this.#pair.delayUs = random.pick([1_000, 50_000]);
    this.#mode = random.pick(["both write", "both write", "both write", "one writes", "one way"] as const);
    this.#troubles = [
      "cut",
      ...troubles.filter((trouble) => random.chance(0.6) && (!refusing.includes(trouble) || this.#mode !== "one writes")),
    ];
    const decisionRate = this.#mode === "both write" ? random.pick([0, 0.1, 0.3]) : 0;
    this.users = this.#pair.sites
      .slice(0, this.#mode === "one writes" ? 1 : 2)
      .map((site) => new SiteUser(sim, site, nameCount, decisionRate));
    sim.note(0, this.#mode);
  }

  async tell(): Promise<void> {
    const pair = this.#pair;
    const { sim } = pair;
    await pair.boot();
    pair.connect(this.#mode === "one way");
    const work = Promise.all(this.users.map((user) => user.work(sim.random.pick([20_000, 100_000]))));
    work.catch((reason: unknown) => sim.fail(reason));
    for (const endUs = sim.nowUs + troubleUs; sim.nowUs < endUs; this.faultCount++) {
      await pair.pass(sim.random.exponential(400_000) / 1e6);
      await this.#trouble(sim.random.pick(pair.sites));
    }
    for (const user of this.users) user.isStopped = true;
    await pair.finish(work);
    await pair.settle();
    await this.#check();
    if (this.#mode === "both write") await this.#trial();
  }

  async #trouble(site: SimSite): Promise<void> {
    const pair = this.#pair;
    const { sim } = pair;
    const trouble = sim.random.pick(this.#troubles);
    const awaitMerge = (isOn: boolean): Promise<void> =>
      sim.run(sim.nowUs + 1e6, () => (site.replica?.status().phase === "receiving") === isOn);
    if (trouble === "killInMerge" || trouble === "killBehindMerge") await awaitMerge(true);
    if (trouble === "killInMerge") await pair.pass((sim.random.pick([2, 4]) * pair.delayUs + sim.random.exponential(20_000)) / 1e6);
    if (trouble === "killBehindMerge") await awaitMerge(false);
    sim.note(0, trouble, site.name);
    if (trouble === "cut") {
      pair.isCut = true;
      await pair.pass(sim.random.next());
      pair.isCut = false;
    } else if (trouble === "skew")
      sim.random.pick([site.user, site.host]).process.drift.wallOffsetMs = sim.random.between(0, 20_000) - 10_000;
    else if (trouble === "quota") {
      await pair.setQuota(site, sim.random.between(1, 200), sim.random.between(1, 12));
      await pair.pass(1.5);
      await pair.setQuota(site, 2 ** 40, 0);
    } else if (trouble === "full") await this.#fill(site);
    else if (trouble === "seal") await this.#seal(site);
    else if (trouble === "server") {
      const server = sim.random.pick(site.servers.list);
      server.crash(sim.random.pick(["kill", "power"] as const));
      if (sim.random.chance(0.5)) site.restart();
      await pair.pass(0.2);
      server.start();
      await pair.until(() => site.servers.list.every(({ service }) => service !== null), "the server");
    } else site.restart();
  }

  /**
   * Programs rest meanwhile, because the servers could reject a write that a mount has confirmed.
   */
  async #fill(site: SimSite): Promise<void> {
    const pair = this.#pair;
    const user = this.users[pair.sites.indexOf(site)] as SiteUser;
    user.isResting = true;
    await pair.pass(0.2);
    await pair.on(site, async () => undefined);
    for (const server of site.servers.list) server.freeBytes = 0;
    await pair.pass(3);
    for (const server of site.servers.list) server.freeBytes = 2 ** 40;
    await pair.pass(1.5);
    user.isResting = false;
  }

  /** An inode is immutable or append-only for a while. */
  async #seal(site: SimSite): Promise<void> {
    const pair = this.#pair;
    const { random } = pair.sim;
    const name = `n${random.below(2)}` as Name;
    const inode = await pair.on(site, async () => site.mounted.vfs.liveTree.child(site.settings.root, name));
    if (inode === null || inode.kind === "symlink") return;
    const setFlags = (flags: number): Promise<unknown> =>
      pair.on(site, () => site.mounted.vfs.liveTree.setFlags(inode.ino, flags, superuser).catch(unlessGone));
    await setFlags(random.pick([inodeFlag.immutable, inodeFlag.appendOnly]));
    await pair.pass(random.pick([0.5, 3]));
    await setFlags(0);
  }

  /** Two opposite decisions give up nothing. */
  #givenUp(): string[] {
    const [ofA = [], ofB = []] = this.users.map(({ decisions }) => decisions);
    const unopposed = (own: Decision[], others: Decision[]): Decision[] =>
      own.filter(
        (one) => !one.isDone || !others.some(({ id, isDone, isForWinner }) => id === one.id && isDone && isForWinner !== one.isForWinner),
      );
    return [...unopposed(ofA, ofB), ...unopposed(ofB, ofA)].flatMap(({ tokens }) => tokens);
  }

  async #check(): Promise<void> {
    const pair = this.#pair;
    await pair.mustBeEqual();
    const found = new Set(this.#givenUp());
    const lists: string[] = [];
    for (const site of pair.sites) {
      for (const path of ["p", "out", `.cfs-conflicts/${site.settings.id}`])
        for (const { text } of await pair.read(site, path))
          for (const token of tokensIn(text)) if (this.#mode !== "one way" || token.includes(site.name)) found.add(token);
      lists.push(
        (await pair.conflicts(site))
          .map(({ id, kind, path }) => `${id} ${kind} ${path}`)
          .sort()
          .join(),
      );
    }
    for (const token of this.users.flatMap(({ written }) => [...written])) {
      this.checkCount++;
      const deciders = this.#mode === "one way" ? this.users.filter(({ written }) => written.has(token)) : this.users;
      if (!found.has(token) && !deciders.some(({ destroyed }) => destroyed.has(token)))
        throw new SafetyViolation("no version goes in silence", `${token} is nowhere`);
    }
    if (this.#mode !== "one way" && lists[0] !== lists[1]) throw new SafetyViolation("both list each conflict", lists.join(" against "));
    if (this.#mode !== "both write" && (lists[0] !== "" || pair.b.sentBytes > 0))
      throw new SafetyViolation("no echo", `b has sent ${pair.b.sentBytes} bytes, and a lists [${lists[0]}]`);
  }

  /** Both sites write one file while the link is cut. */
  async #trial(): Promise<void> {
    const pair = this.#pair;
    await pair.on(pair.sim.random.pick(pair.sites), (shell) => shell.write("p/trial", "old"));
    await pair.settle();
    pair.isCut = true;
    const leadSec = pair.sim.random.pick([-1, 0, 0, 1]);
    for (const site of pair.sites) {
      await pair.on(site, (shell) => shell.write("p/trial", site.name));
      await pair.on(site, (shell) => shell.change("p/trial", { ctime: { sec: 1_800_000_000 + (site === pair.b ? leadSec : 0), nsec: 0 } }));
    }
    await pair.settle();
    await pair.mustBeEqual();
    const { "p/trial": winner } = await pair.on(pair.a, (shell) => shell.tree("p/trial"));
    if (winner !== (leadSec > 0 ? "b" : "a"))
      throw new SafetyViolation("the later write wins", `b was ${leadSec} s later, and ${winner} has won`);
  }
}

export const sitesFamily: Family = {
  name: "sites",
  about: "two clusters that replicate: cuts of the link, wrong clocks, quotas, full drives, sealed files, kills of replicas and servers",
  planted: Object.keys(plantedBugs),
  async run(seed: number, options: RunOptions): Promise<RunOutcome> {
    const sim = simulationOf(seed, options);
    const run = new SitesRun(sim, { ...standardRules, ...plantedBugs[options.planted ?? ""] });
    const violation = await run.tell().then(() => null, errorOf);
    sim.note(0, violation?.message ?? "end", sim.queue.runCount);
    const { faultCount, checkCount } = run;
    const operationCount = run.users.reduce((sum, { stepCount }) => sum + stepCount, 0);
    return outcomeOf(sim, { checkCount, operationCount, faultCount, violation });
  },
};
