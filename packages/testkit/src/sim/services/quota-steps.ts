/** Sets, lifts and removes the quotas of directories. */
import type { Amount } from "@cfs/namespace";
import type { SimSite } from "../sites/sim-site.ts";
import { auditQuotas, auditTree } from "./audit.ts";
import { areas } from "./model-tree.ts";
import { noLimit } from "./scene.ts";
import type { Scene } from "./scene.ts";
import { usageOf } from "./seen-tree.ts";

/** Mounts hear of a new limit or border a moment after the command. */
export const newsUs = 50_000;

export async function setQuota(scene: Scene, site: SimSite, directory: string, limit: Amount): Promise<void> {
  const { world } = scene;
  const account = { kind: "directory", id: await world.inodeOf(site, directory) } as const;
  const hard = (value: number) => ({ hard: value, soft: 0, overSinceSec: 0 }) as const;
  const quota = { ...account, bytes: hard(limit.bytes), inodes: hard(limit.inodes), graceSec: 0 };
  scene.note("limit", directory, "of", site.name, "to", limit.bytes, limit.inodes);
  await world.admin(site, async ({ quotas, trees }) => {
    await quotas.set(account, `/${directory}`, () => quota);
    await trees.whenCounted(account.id);
  });
  await world.sleep(newsUs);
  if (site === scene.home) scene.quotas.set(directory, limit);
}

/** Near the usage as a rule, so that programs meet it. */
export async function drawQuota(scene: Scene): Promise<void> {
  const { random } = scene;
  const directory = random.pick(areas);
  const seen = await auditTree(scene);
  const used = usageOf(seen, directory);
  const bytes = random.pick([noLimit.bytes, used.bytes + 1, used.bytes + 30_000, used.bytes + 300_000]);
  const inodes = random.pick([noLimit.inodes, noLimit.inodes, used.inodes + random.below(4)]);
  await setQuota(scene, scene.home, directory, { bytes, inodes });
  await auditQuotas(scene, seen);
}

/** The borders stay. */
export async function liftQuotas(scene: Scene): Promise<void> {
  for (const [directory, limit] of scene.quotas) if (limit !== noLimit) await setQuota(scene, scene.home, directory, noLimit);
}

export async function removeQuotas(scene: Scene): Promise<void> {
  const { world, home } = scene;
  for (const directory of scene.quotas.keys()) {
    const account = { kind: "directory", id: await world.inodeOf(home, directory) } as const;
    await world.admin(home, ({ quotas }) => quotas.remove(account));
  }
  scene.quotas.clear();
  await world.sleep(newsUs);
}
