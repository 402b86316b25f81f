/**
 * The other site. It has services and drives of its own, and programs that write.
 *
 * Promises: sites that say they are in sync equal the model, and list no conflict. They get there
 * by themselves when there is space again, and locks have ended. One refused item stops no other.
 */
import { CfsError } from "@cfs/core";
import type { Name } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import type { SimSite } from "../sites/sim-site.ts";
import { SafetyViolation } from "../violation.ts";
import { auditTree } from "./audit.ts";
import { lookForDrafts } from "./copy-steps.ts";
import { mountDoor } from "./doors.ts";
import { changeFiles, drawChange, making, writing } from "./file-steps.ts";
import type { FileChange } from "./file-steps.ts";
import { cacheArea, isLocked, plainAreas, top } from "./model-tree.ts";
import { liftQuotas, setQuota } from "./quota-steps.ts";
import { keepSec, noLimit } from "./scene.ts";
import type { Scene } from "./scene.ts";
import { difference } from "./seen-tree.ts";

export class OtherSite {
  readonly site: SimSite;
  /** Null before the sites are paired. */
  feedPosition: string | null = null;
  readonly #scene: Scene;
  readonly #isOneWay: boolean;
  #hasTightQuota = false;
  /** What ends the locks and the cache of this site, which refuse single items. */
  readonly #refusals: (() => Promise<unknown>)[] = [];

  constructor(scene: Scene) {
    this.#scene = scene;
    this.site = scene.world.pair.b;
    this.#isOneWay = scene.random.chance(0.4);
  }

  async connect(): Promise<void> {
    const { world, random } = this.#scene;
    const { site } = this;
    world.pair.isCut = false;
    if (this.feedPosition !== null) return;
    await world.boot(site);
    await site.shell.mkdir(top);
    await site.mounted.vfs.syncAll();
    for (const one of world.pair.sites) one.settings = { ...one.settings, root: await world.inodeOf(one, top), intervalMs: 400 };
    const { root } = site.settings;
    this.feedPosition = await world.admin(site, ({ feed }) => feed.start());
    if (random.chance(0.5)) await world.admin(site, ({ trash }) => trash.change(() => [{ root, path: `/${top}`, keepMs: keepSec * 1000 }]));
    if (random.chance(0.5)) await world.admin(site, ({ reduction }) => reduction.set(root, `/${top}`, { dedupe: true }));
    world.pair.connect(this.#isOneWay);
  }

  /** Null if both sites say that they are in sync, after a fresh look. */
  async #lag(): Promise<string | null> {
    const replicas = this.#scene.world.pair.sites.map(({ replica }) => replica);
    for (const replica of replicas) {
      if (replica === null) return "a replica does not run";
      const [looked] = await Promise.allSettled([replica.refresh()]);
      if (looked.status === "rejected") return CfsError.from(looked.reason).message;
    }
    const states = replicas.map((replica) => replica?.status());
    if (states.every((state) => state?.isInSync)) return null;
    return `the sites are ${states.map((state) => `${state?.phase} (${state?.problem?.message ?? "no problem"})`).join(" and ")}`;
  }

  /** Ends what may stop the other site, and compares it with the model. */
  async audit(): Promise<void> {
    const scene = this.#scene;
    const { world } = scene;
    scene.note("compare the sites");
    await world.serversAreBack();
    for (const site of world.pair.sites) await world.setFull(site, false);
    if (this.#hasTightQuota) await setQuota(scene, this.site, top, noLimit);
    this.#hasTightQuota = false;
    if (this.#refusals.length > 0) await this.#sendBesideRefusals();
    for (const end of this.#refusals.splice(0)) await end();
    await world.until("the sites get in sync", () => this.#lag());
    const seen = await world.read(this.site, top);
    const wrong = difference(scene.tree, seen, (path) => scene.isCached(path));
    if (wrong !== null) throw new SafetyViolation("sites in sync are equal", `on the other site, ${wrong}`);
    scene.checkCount += seen.size;
    const [conflict] = (await this.site.replica?.conflicts(1)) ?? [];
    if (conflict !== undefined) throw new SafetyViolation("one writer causes no conflict", `${conflict.kind} of ${conflict.path}`);
  }

  async #sendBesideRefusals(): Promise<void> {
    const scene = this.#scene;
    const name = scene.newName("d");
    if (!(await changeFiles(scene, making(scene, "directory", `${top}/${name}`), false))) return;
    await scene.world.until("one refused item stops no other", async () => {
      const found = await this.site.mounted.vfs.liveTree.child(this.site.settings.root, name as Name);
      return found === null ? `${name} has not arrived` : null;
    });
  }

  /** One of its own services refuses some changes of the first site, until the next audit. */
  async #refuse(): Promise<void> {
    const scene = this.#scene;
    const { world, random, tree } = scene;
    const admin = (work: (keep: OpenEngine["keep"]) => Promise<unknown>): Promise<unknown> =>
      world.admin(this.site, ({ keep }) => work(keep));
    await this.audit();
    const files = tree.pathsOf("file").filter((path) => !scene.isCached(path));
    const mayCache = !scene.on.has("caches") && tree.within(cacheArea).length === 1;
    // In a two-way pair a lock brings a deleted file back, at a moment that the model cannot know.
    const locks = this.#isOneWay ? ["default", ...(files.length > 0 ? ["hold"] : [])] : [];
    const kinds = [...locks, ...(mayCache ? ["cache"] : [])];
    if (kinds.length === 0) return;
    const kind = random.pick(kinds);
    const path = kind === "cache" ? cacheArea : random.pick(kind === "hold" ? files : plainAreas);
    const place = { root: await world.inodeOf(this.site, path), path: `/${path}` };
    scene.note("the other site gets a", kind, "on", path);
    if (kind === "hold") {
      await admin(({ retention }) => retention.file(place.root, { kind: "hold", isHeld: true }));
      this.#refusals.push(() => admin(({ retention }) => retention.file(place.root, { kind: "hold", isHeld: false })));
    } else if (kind === "cache") {
      await admin(({ directories }) => directories.setCache({ ...place, ttlSec: keepSec, sizeBytes: 0 }));
      this.#refusals.push(() => admin(({ directories }) => directories.removeCache(place)));
    } else {
      await admin(({ directories }) => directories.setDefault({ ...place, keepSec: 5, afterSec: 1 }));
      this.#refusals.push(async () => {
        await admin(({ directories }) => directories.removeDefault(place));
        await world.sleep(7e6);
      });
    }
  }

  async step(): Promise<void> {
    const scene = this.#scene;
    const { world, random } = scene;
    const kind = random.pick(["audit", "write", "write", "kill", "kill", "server", "full", "quota", "refuse", "refuse"] as const);
    scene.note("at the sites:", kind);
    if (kind === "audit") await this.audit();
    else if (kind === "write") await this.#write();
    else if (kind === "kill") await this.#killInMerge(this.site);
    else if (kind === "refuse") await this.#refuse();
    else if (kind === "server") world.killServerSoon(this.site);
    else if (kind === "full") await world.setFull(this.site, true);
    else {
      await setQuota(scene, this.site, top, { ...noLimit, bytes: random.pick([10_000, 200_000]) });
      this.#hasTightQuota = true;
    }
  }

  async #killInMerge(site: SimSite): Promise<void> {
    const { world, random } = this.#scene;
    for (let left = 200; left > 0 && site.replica?.status().phase !== "receiving"; left--) await world.sleep(5_000);
    await world.sleep(random.exponential(20_000));
    world.faultCount++;
    site.replica = null;
    await world.end(site, site.host, random.pick([100_000, 4e6]));
    await lookForDrafts(this.#scene, site);
    world.killServerSoon(random.pick(world.pair.sites));
    await world.mounted(site.host);
  }

  /** A change that the first site has no reason to refuse for good. */
  #drawChange(): FileChange | null {
    const scene = this.#scene;
    const change = drawChange(scene);
    if (change === null || change.isAcrossBorder === true || change.paths.some((path) => scene.isCached(path))) return null;
    return change.touched.some((node) => isLocked(node) || node.mayGetDate) ? null : change;
  }

  /** The first site may be full or at a quota when the change arrives. */
  async #write(): Promise<void> {
    const scene = this.#scene;
    const { world, random, home, tree } = scene;
    const change = this.#isOneWay ? null : this.#drawChange();
    if (change === null) return;
    await this.audit();
    await world.setFull(home, random.chance(0.15));
    const [path = ""] = change.paths;
    const isNew = !tree.nodes.has(path);
    // So the first site sees the new file only with its bytes.
    world.pair.isCut = true;
    await this.#run(change);
    if (isNew && tree.at(path).kind === "file") await this.#run(writing(scene, path));
    world.pair.isCut = false;
    if (random.chance(0.5)) await this.#killInMerge(home);
    else await world.sleep(1e6);
    await liftQuotas(scene);
    await this.audit();
    await auditTree(scene, "sites in sync are equal");
  }

  async #run(change: FileChange): Promise<void> {
    const scene = this.#scene;
    scene.note(change.what, "on the other site");
    const outcome = await scene.world.attempt(this.site, this.site.user, 0, (mounted) => change.call(mountDoor(mounted), ...change.paths));
    if (outcome !== "done") throw new SafetyViolation("a refusal has a cause", `${change.what}: ${String(outcome)}`);
    change.apply();
  }
}
