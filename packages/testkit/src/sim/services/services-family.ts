/**
 * The services together, against a simple model. A seed chooses some services, switches them on and
 * off in nested directories, and uses them while clients and servers die and drives run full.
 *
 * One step follows the other, so the model is exact. Only the background work of the servers and
 * the replicas runs beside the steps. The promises are in the headers of the other files here.
 */
import { errorOf } from "../engine/simulation.ts";
import { outcomeOf, simulationOf } from "../family.ts";
import type { Family, RunOptions, RunOutcome } from "../family.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import { auditFeed, auditQuotas, auditSnapshot, auditTrash, auditTree, mustHaveNoDraft } from "./audit.ts";
import { checkState, cleanUp } from "./clean-up.ts";
import { mountDoor } from "./doors.ts";
import { making } from "./file-steps.ts";
import { areas, top } from "./model-tree.ts";
import { plantedServiceBugs } from "./planted-services.ts";
import type { ServiceBug } from "./planted-services.ts";
import { Scene } from "./scene.ts";
import { pairTable, simulatedServices } from "./service-list.ts";
import type { Service } from "./service-list.ts";
import { hasSecret } from "./sim-encryption.ts";
import { OtherSite } from "./site-steps.ts";
import { changeSomething, switchesOf } from "./switches.ts";
import type { Directory, Switch } from "./switches.ts";
import { World } from "./world.ts";

type Switched = Exclude<Service, "encryption">;

const stepCount = 70;
/** A step that takes longer hangs. */
const stepUsMax = 400e6;

class ServicesRun {
  readonly scene: Scene;
  stepCount = 0;
  #stepBeganUs = 0;
  readonly #chosen: readonly Switched[];
  readonly #other: OtherSite;
  readonly #switches: Record<Switched, Switch>;

  constructor(sim: Simulation, bug: ServiceBug) {
    const random = sim.random.fork("services");
    const rate = random.pick([0.4, 0.6, 0.9]);
    const chosen = simulatedServices.filter(() => random.chance(rate));
    sim.note(0, "services:", chosen.join());
    this.scene = new Scene(new World(sim, bug, chosen.includes("encryption")));
    if (chosen.includes("encryption")) this.scene.on.add("encryption");
    this.#chosen = chosen.filter((service) => service !== "encryption");
    this.#other = new OtherSite(this.scene);
    this.#switches = switchesOf(this.scene, this.#other);
  }

  get isHanging(): boolean {
    return this.scene.world.sim.nowUs > this.#stepBeganUs + stepUsMax;
  }

  async script(): Promise<void> {
    const { scene } = this;
    const { world, home, random } = scene;
    await world.boot(home);
    for (const area of areas) await making(scene, "directory", area).call(mountDoor(home.mounted), area);
    await home.mounted.vfs.syncAll();
    const feedPosition = await world.admin(home, ({ feed }) => feed.start());
    const serverKillRate = random.pick([0, 0.03, 0.06]);
    const fillRate = random.pick([0, 0.04]);
    for (; this.stepCount < stepCount; this.stepCount++) {
      this.#stepBeganUs = world.sim.nowUs;
      if (random.chance(world.full.has(home) ? 0.12 : fillRate)) await this.#toggleFull();
      if (random.chance(serverKillRate)) world.killServerSoon(home);
      await this.#step();
      scene.noteChange();
      scene.countPairs();
      if (random.chance(0.1)) await auditQuotas(scene, await auditTree(scene));
      await world.sleep(random.exponential(50_000));
    }
    this.#stepBeganUs = world.sim.nowUs;
    await this.#finish(feedPosition);
  }

  async #toggleFull(): Promise<void> {
    const { world, home } = this.scene;
    await world.setFull(home, !world.full.has(home));
  }

  async #directoryOf(service: Service): Promise<Directory> {
    const { world, home, places } = this.scene;
    const place = places.get(service) ?? top;
    return { root: await world.inodeOf(home, place), path: `/${place}` };
  }

  async #step(): Promise<void> {
    const { random, on } = this.scene;
    if (this.#chosen.length === 0 || random.chance(0.35)) return changeSomething(this.scene, on.has("NFS") && random.chance(0.5));
    const service = random.pick(this.#chosen);
    if (on.has(service) && random.chance(0.12)) return this.#switchOff(service);
    if (!on.has(service)) await this.#switchOn(service);
    if (on.has(service)) await this.#switches[service].use?.(await this.#directoryOf(service));
  }

  async #switchOn(service: Switched): Promise<void> {
    const { scene } = this;
    const { places, on } = this.#switches[service];
    if (places !== undefined) scene.places.set(service, scene.random.pick(places));
    scene.note("switch on", service, scene.places.get(service) ?? "");
    if ((await on?.(await this.#directoryOf(service))) === false) scene.places.delete(service);
    else scene.on.add(service);
  }

  async #switchOff(service: Switched): Promise<void> {
    const { scene } = this;
    scene.note("switch off", service);
    if ((await this.#switches[service].off?.(await this.#directoryOf(service))) === false) return;
    scene.on.delete(service);
    scene.places.delete(service);
  }

  async #finish(feedPosition: string): Promise<void> {
    const { scene } = this;
    const { world, home } = scene;
    const other = this.#other;
    const feeds = new Map([[home, feedPosition]]);
    await world.setFull(home, false);
    if (other.feedPosition !== null) {
      feeds.set(other.site, other.feedPosition);
      await other.connect();
      await other.audit();
    }
    const seen = await auditTree(scene);
    mustHaveNoDraft("the tree", seen.keys());
    await auditQuotas(scene, seen);
    for (const snapshot of scene.snapshots) await auditSnapshot(scene, snapshot);
    for (const [site, position] of feeds) {
      await auditTrash(world, site);
      const eventCount = await auditFeed(world, site, position);
      scene.checkCount += eventCount;
      await checkState(scene, site);
    }
    const { objects } = world.tier.store;
    if ([...objects.values()].some(hasSecret)) throw new SafetyViolation("the bucket gives nothing away", "an object has plain bytes");
    if (objects.size > 0 && !scene.on.has("tier")) await this.#switchOn("tier");
    await cleanUp(scene, [...feeds.keys()]);
  }
}

async function runSeed(seed: number, options: RunOptions): Promise<RunOutcome> {
  const sim = simulationOf(seed, options);
  const run = new ServicesRun(sim, plantedServiceBugs[options.planted ?? ""] ?? {});
  let isOver = false;
  let violation: Error | null = null;
  const begin = (): void => {
    run.script().then(
      () => (isOver = true),
      (reason: unknown) => sim.fail(reason),
    );
  };
  try {
    sim.queue.schedule(0, begin);
    await sim.run(Number.MAX_SAFE_INTEGER, () => isOver || run.isHanging);
    if (!isOver) throw new SafetyViolation("progress", `step ${run.stepCount} does not end`);
  } catch (reason) {
    violation = errorOf(reason);
  }
  sim.note(0, violation?.message ?? "end", sim.queue.runCount);
  const { checkCount, covered, world } = run.scene;
  const faultCount = world.faultCount + world.fillCount;
  return outcomeOf(sim, { checkCount, operationCount: run.stepCount, faultCount, violation, covered: [...covered] });
}

export const servicesFamily: Family = {
  name: "services",
  about: "snapshots, quotas, retention, sites, gateways and more at once, with kills and full drives",
  planted: Object.keys(plantedServiceBugs),
  run: runSeed,
  coverage: (covered) => pairTable(simulatedServices, covered),
};
