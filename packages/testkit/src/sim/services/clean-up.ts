/**
 * The end of a run: all locks run out, and all is deleted.
 *
 * Promises: the state is sound. Nothing is left that cannot be deleted, the quotas count only their
 * directories, and the drives and the bucket have no file data in the end.
 */
import { blockBytes } from "@cfs/storage";
import type { OpenEngine } from "@cfs/engine/testing";
import type { SimSite } from "../sites/sim-site.ts";
import { auditQuotas } from "./audit.ts";
import { dropSnapshot } from "./copy-steps.ts";
import { areas, top } from "./model-tree.ts";
import { keepSec } from "./scene.ts";
import type { Scene } from "./scene.ts";
import type { World } from "./world.ts";

function placesIn(world: World, site: SimSite): Promise<string> {
  return world.admin(site, async ({ allShards }) => {
    let text = "";
    for await (const { id, places } of allShards.segments()) text += JSON.stringify([id, places]);
    return text;
  });
}

/** The check reads fragments by a list, so nothing may move or evict them meanwhile. */
export async function checkState({ world }: Scene, site: SimSite): Promise<void> {
  await world.serversAreBack();
  for (let before = "", now = await placesIn(world, site); now !== before; now = await placesIn(world, site)) {
    before = now;
    await world.sleep(1_500_000);
  }
  await world.until("progress", () => site.servers.unsettled);
  await site.servers.check();
}

async function passTime({ world }: Scene, site: SimSite): Promise<void> {
  for (const { process } of [...site.servers.list, site.user]) process.drift.wallOffsetMs += 2 * keepSec * 1000;
  await world.sleep(1_500_000);
  await world.admin(site, async () => site.servers.list.find(({ service }) => service?.book)?.time?.confirm());
}

async function deleteAll(scene: Scene, site: SimSite): Promise<void> {
  const { world } = scene;
  const admin = <Result>(work: (engine: OpenEngine) => Promise<Result>): Promise<Result> => world.admin(site, work);
  const isExpired = (path: string): boolean => site === scene.home && scene.isCached(path);
  for (const { name } of await admin(({ snapshots }) => snapshots.list())) await dropSnapshot(scene, site, name);
  for (const { root, path } of await admin(async ({ keep }) => keep.directories.settings.defaults))
    await admin(({ keep }) => keep.directories.removeDefault({ root, path }));
  const seen = await world.read(site, top);
  for (const { ino, isLocked } of seen.values())
    if (isLocked) await admin(({ keep }) => keep.retention.file(ino, { kind: "hold", isHeld: false }));
  await world.until("locks end", async () => {
    // A default may have been about to lock one more file.
    await passTime(scene, site);
    await world.sleep(600_000);
    const { lockedCount } = await admin(({ keep }) => keep.retention.sums());
    return lockedCount === 0 ? null : `${lockedCount} files are locked`;
  });
  // The files of a cache have just expired.
  await world.until("a cache expires", async () => {
    const left = [...(await world.read(site, top).catch(() => seen))].find(([path, { kind }]) => isExpired(path) && kind !== "directory");
    return left === undefined ? null : `${left[0]} is left`;
  });
  for (const [path, { kind }] of [...seen].toReversed())
    if (!areas.includes(path) && (kind === "directory" || !isExpired(path))) await site.shell.remove(path);
  await site.mounted.vfs.syncAll();
  await admin(({ trash }) => trash.whenJudged());
  await passTime(scene, site);
}

export async function cleanUp(scene: Scene, sites: readonly SimSite[]): Promise<void> {
  const { world, home } = scene;
  scene.note("delete all");
  for (const site of sites) {
    await site.leave();
    await world.end(site, site.host);
  }
  for (const node of scene.clients) await world.end(home, node);
  for (const site of sites) {
    await deleteAll(scene, site);
    // A deleted file can stay until a session ends: see "Unlinked files" in the known gaps.
    await world.end(site, site.user);
  }
  await auditQuotas(scene, await world.read(home, top));
  for (const site of sites) {
    await world.until("space comes back", () => {
      // The record of the term takes two blocks.
      const full = site.servers.list.find(({ fragmentBytes }) => fragmentBytes > 2 * blockBytes);
      return full === undefined ? null : `server ${full.process.id} of ${site.name} has ${full.fragmentBytes} bytes of fragments`;
    });
    await checkState(scene, site);
  }
  await world.until("space comes back", () => {
    const blob = [...world.tier.store.objects.keys()].find((key) => key.startsWith("blobs/"));
    return blob === undefined ? null : `the bucket has ${blob}`;
  });
}
