/** How an administrator switches each service on and off, and what users do while it is on. */
import { tenantGrant } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import { auditTree } from "./audit.ts";
import { runChange } from "./changes.ts";
import { cloneSomething, forgetSnapshot, makeSnapshot, restoreSnapshot } from "./copy-steps.ts";
import { changeFiles, changeObjects, drawChange, removing, restoreFromTrash, s3DoorOf } from "./file-steps.ts";
import { cacheArea, isLocked, plainAreas, top } from "./model-tree.ts";
import { drawQuota, newsUs, removeQuotas } from "./quota-steps.ts";
import { keepSec } from "./scene.ts";
import type { Scene } from "./scene.ts";
import type { Service } from "./service-list.ts";
import type { OtherSite } from "./site-steps.ts";

export interface Directory {
  readonly root: InodeNumber;
  readonly path: string;
}

/** `on` and `off` return false if that is not possible now. */
export interface Switch {
  /** The directories that it can be set on. */
  readonly places?: readonly string[];
  readonly on?: (directory: Directory) => Promise<unknown>;
  readonly off?: (directory: Directory) => Promise<unknown>;
  readonly use?: (directory: Directory) => Promise<unknown>;
}

function admin<Result>({ world, home }: Scene, work: (engine: OpenEngine) => Promise<Result>): Promise<Result> {
  return world.admin(home, work);
}

function trashSwitch(scene: Scene): Switch {
  return {
    places: [top, ...plainAreas],
    on: (directory) => admin(scene, ({ trash }) => trash.change(() => [{ ...directory, keepMs: keepSec * 1000 }])),
    off: () => admin(scene, ({ trash }) => trash.change(() => [])),
    async use({ path }) {
      const files = scene.tree.pathsOf("file").filter((one) => `/${one}`.startsWith(`${path}/`));
      if (scene.deleted.length > 0 && scene.random.chance(0.6)) await restoreFromTrash(scene);
      else if (files.length > 0) await changeFiles(scene, removing(scene, scene.random.pick(files)), scene.on.has("NFS"));
    },
  };
}

async function lockOrRelease(scene: Scene): Promise<void> {
  const { random, world, home, tree } = scene;
  const files = tree.pathsOf("file").filter((path) => !scene.isCached(path));
  if (files.length === 0) return;
  const path = random.pick(files);
  const node = tree.at(path);
  const ino = await world.inodeOf(home, path);
  const isHold = node.isHeld || node.hasDate || node.mayGetDate || random.chance(0.5);
  const step = isHold ? ({ kind: "hold", isHeld: !node.isHeld } as const) : null;
  scene.note(step === null ? "give a date to" : step.isHeld ? "hold" : "release", path);
  const untilSec = await admin(scene, async ({ keep }) => keep.retention.nowSec + keepSec);
  await admin(scene, ({ keep }) => keep.retention.file(ino, step ?? { kind: "date", untilSec }));
  Object.assign(node, { ino }, step === null ? { hasDate: true } : { isHeld: step.isHeld });
}

function retentionSwitch(scene: Scene): Switch {
  return {
    places: plainAreas,
    on: (directory) => admin(scene, ({ keep }) => keep.directories.setDefault({ ...directory, keepSec, afterSec: 1 })),
    off: (directory) =>
      admin(
        scene,
        async ({ keep: { directories } }) => directories.settings.defaults.length > 0 && directories.removeDefault(directory),
      ).then(() => true),
    use: () => (scene.random.chance(0.5) ? lockOrRelease(scene) : scene.world.sleep(3e6)),
  };
}

function cacheSwitch(scene: Scene, other: OtherSite): Switch {
  const { tree, world, home } = scene;
  const setCache = (directory: Directory, ttlSec: number): Promise<void> =>
    admin(scene, ({ keep }) => keep.directories.setCache({ ...directory, ttlSec, sizeBytes: 0 }));
  const empty = async (): Promise<boolean> => {
    for (const [path, node] of tree.within(cacheArea).slice(1).toReversed())
      if (isLocked(node) || !(await changeFiles(scene, removing(scene, path), false))) return false;
    return true;
  };
  return {
    places: [cacheArea],
    async on(directory) {
      // The other site keeps what it has there, so it must hear of the deletes first.
      const isPaired = other.feedPosition !== null;
      if ((isPaired && !scene.on.has("sites")) || !(await empty())) return false;
      if (isPaired) await other.audit();
      await setCache(directory, keepSec);
      return true;
    },
    async off(directory) {
      if (!(await empty())) return false;
      await admin(scene, async ({ keep: { directories } }) => directories.settings.caches.length > 0 && directories.removeCache(directory));
      return true;
    },
    async use(directory) {
      const entries = tree.within(cacheArea).filter(([, { kind }]) => kind !== "directory");
      if (entries.length === 0) return;
      scene.note("let the cache expire");
      await setCache(directory, 1);
      await world.until("a cache expires", async () => {
        await world.sleep(1e6);
        const [report] = await admin(scene, async ({ keep }) => keep.caches.reports);
        const left = await Promise.allSettled(entries.map(([path]) => world.inodeOf(home, path)));
        return left.some(({ status }) => status === "fulfilled") ? `it has ${report?.fileCount} files` : null;
      });
      await setCache(directory, keepSec);
      for (const [path] of entries) tree.nodes.delete(path);
      await auditTree(scene, "a cache deletes only its files");
    },
  };
}

/** As the calls `tenantCreate` and `tenantRemove` do it. */
function tenantSwitch(scene: Scene): Switch {
  const { world, home } = scene;
  let count = 0;
  return {
    places: plainAreas,
    async on({ root, path }) {
      const id = String(++count).padStart(32, "0");
      const tenant = { id, name: "team", root, path, createdSec: 0, bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
      await admin(scene, async ({ trees, shards: { first } }) => {
        await trees.make(root, path, "tenant");
        await trees.whenCounted(root);
        if (first.state.trust().tenants.has(id)) return;
        await first.commit({ type: "changeTrust", nowSec: 0, change: { kind: "addTenant", tenant } }, "no tenant was made");
      });
      scene.tenant = { id, node: home.addMount(100 + count, { role: "client", id, grants: ["root", tenantGrant(id)] }) };
      await world.sleep(newsUs);
    },
    async off({ root }) {
      if (scene.tenant === null) return;
      const { id, node } = scene.tenant;
      await world.end(home, node);
      scene.tenant = null;
      await admin(scene, async ({ trees, shards: { first } }) => {
        if (first.state.trust().tenants.has(id))
          await first.commit({ type: "changeTrust", nowSec: 0, change: { kind: "dropTenant", id } }, "the tenant stays");
        await trees.release(root, "tenant");
      });
      await world.sleep(newsUs);
    },
  };
}

function tierSwitch(scene: Scene): Switch {
  const { world, home, random } = scene;
  const { tier } = world;
  const rates = { uploadBytesPerSecond: 0, downloadBytesPerSecond: 0, drillEveryMs: 0 };
  const options = { mode: random.pick(["cache", "tiered"] as const), ageMs: 1_000, intervalMs: 1_000, retentionMs: 3_000, ...rates };
  const setState = (state: "active" | "paused"): Promise<unknown> =>
    admin(scene, async () => {
      const host = tier.hostIn(home.servers);
      const settings = host?.settings ?? null;
      return settings === null ? tier.set(home.servers, options) : host?.change({ ...settings, state });
    });
  return {
    // A new coordinator would meet the claim of the old one.
    on: () => world.serversAreBack().then(() => setState("active")),
    off: () => setState("paused"),
    async use() {
      scene.note("send all data to the bucket");
      const { vfs } = await world.mounted(home.user);
      await vfs.setXattr(await world.inodeOf(home, ""), "user.cfs.tier", Buffer.from("s3"), 0, false, {
        uid: 0,
        gid: 0,
        pid: 0,
        groups: [],
      });
      await world.sleep(3e6);
    },
  };
}

function s3Switch(scene: Scene): Switch {
  return {
    places: plainAreas,
    async on({ path }) {
      if (scene.random.chance(0.5)) return;
      const client = scene.drawClient([path.slice(1)]);
      const change = {
        what: "S3: keep versions",
        paths: [path.slice(1)],
        touched: [],
        needs: { bytes: 0, inodes: 8 },
        apply: () => undefined,
      };
      await runChange(scene, change, client, (mounted) => s3DoorOf(scene, client, mounted).keepVersions());
    },
    use: () => changeObjects(scene),
  };
}

export async function changeSomething(scene: Scene, isNfs: boolean): Promise<void> {
  const change = drawChange(scene);
  if (change !== null) await changeFiles(scene, change, isNfs);
}

/** Encryption has none: a run begins with it or without it. */
export function switchesOf(scene: Scene, other: OtherSite): Record<Exclude<Service, "encryption">, Switch> {
  const setDedupe = ({ root, path }: Directory, dedupe: boolean): Promise<void> =>
    admin(scene, ({ reduction }) => reduction.set(root, path, { dedupe }));
  return {
    snapshots: {
      use: () => makeSnapshot(scene),
      async off() {
        while (scene.snapshots.length > 0) await forgetSnapshot(scene);
      },
    },
    clones: { use: () => cloneSomething(scene) },
    restores: { use: () => restoreSnapshot(scene) },
    trash: trashSwitch(scene),
    quotas: { use: () => drawQuota(scene), off: () => removeQuotas(scene) },
    dedupe: {
      places: [top, ...plainAreas],
      on: (directory) => setDedupe(directory, true),
      off: (directory) => setDedupe(directory, false),
      use: () => scene.world.sleep(1e6),
    },
    retention: retentionSwitch(scene),
    caches: cacheSwitch(scene, other),
    tenants: tenantSwitch(scene),
    sites: { on: () => other.connect(), off: async () => (scene.world.pair.isCut = true), use: () => other.step() },
    tier: tierSwitch(scene),
    S3: s3Switch(scene),
    NFS: { use: () => changeSomething(scene, true) },
  };
}
