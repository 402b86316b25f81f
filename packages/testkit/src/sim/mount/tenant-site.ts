/**
 * Two tenants with one or two mounts each, and three mounts without a tenant. A quota makes `a/2` a
 * nested tree.
 */
import { assert, tenantGrant } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { OpenEngine } from "@cfs/engine/testing";
import type { Account } from "@cfs/namespace";
import type { Sharing } from "@cfs/session/server";
import { Crowd } from "./crowd.ts";
import type { Mounted } from "./mount-node.ts";
import { standardMountRules } from "./mount-rules.ts";
import type { MountRules } from "./mount-rules.ts";
import { superuser } from "./mount-user.ts";
import { PathShell } from "./path-shell.ts";

/** A directory in the root. */
export interface Area {
  readonly name: string;
  readonly root: InodeNumber;
  /** In it: `0`, `1` and `2`. */
  readonly directories: readonly InodeNumber[];
  /** Those of its tenant, if it has one. */
  readonly mounts: Mounted[];
}

/** Each shard has one slot for all directories, so the trees share every slot. */
function shareSlots({ leases }: Sharing): void {
  leases.takeUnused = (session, _count, { residue, shardCount }) => [leases.tryTake(session, shardCount + residue, "write") ?? []].flat();
}

export class TenantSite extends Crowd {
  /** Those of the tenants `a` and `b`, and `open`, which has none. */
  readonly areas: Area[] = [];

  static async open(seed: number, bug: Partial<MountRules> = {}, sharesSlots = true): Promise<TenantSite> {
    const rules = { ...standardMountRules, ...bug };
    const sharing = (one: Sharing): void => {
      if (sharesSlots) shareSlots(one);
      rules.sharing(one);
    };
    const site = new TenantSite(seed, true, [1, 3], { ...rules, sharing });
    site.wires.delayMeanUs = site.sim.random.pick([500, 3_000]);
    await site.start();
    for (const name of ["a", "b", "open"]) site.areas.push(await site.on(site.admin, (shell) => makeArea(shell, name)));
    for (const area of site.areas.slice(0, 2)) await site.#makeTenant(area);
    const none = { hard: 0, soft: 0, overSinceSec: 0 };
    const inner: Account = { kind: "directory", id: site.areas[0]?.directories[2] ?? 0 };
    await site.finish(
      site.engine.quotas.set(inner, "/a/2", () => ({ ...inner, bytes: { ...none, hard: 2 ** 40 }, inodes: none, graceSec: 0 })),
    );
    await site.finish(site.engine.trash.change(() => site.areas.map(({ root, name }) => ({ root, path: `/${name}`, keepMs: 86_400_000 }))));
    return site;
  }

  get engine(): OpenEngine {
    const { engine } = this.servers;
    assert(engine !== undefined, "a server coordinates");
    return engine;
  }

  get admin(): Mounted {
    return this.mounted[0] as Mounted;
  }

  pass(seconds: number): Promise<unknown> {
    return this.sim.run(this.sim.nowUs + seconds * 1e6);
  }

  /** Runs until the work is done and durable. The paths of a tenant begin at its directory. */
  on<Result>({ vfs, session }: Mounted, work: (shell: PathShell) => Promise<Result>): Promise<Result> {
    session.checkLeases();
    return this.finish(work(new PathShell(vfs)).then(async (result) => (await vfs.syncAll(), result)));
  }

  async #makeTenant({ name, root, mounts }: Area): Promise<void> {
    const { trees, shards } = this.engine;
    const [id, path] = [name.repeat(32), `/${name}`];
    await this.finish(trees.make(root, path, "tenant").then(() => trees.whenCounted(root)));
    const tenant = { id, name, root, path, createdSec: 0, bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
    await this.finish(shards.first.commit({ type: "changeTrust", nowSec: 0, change: { kind: "addTenant", tenant } }, "no tenant was made"));
    for (let left = this.sim.random.between(1, 2); left > 0; left--)
      mounts.push(await this.addMount({ role: "client", id, grants: ["root", tenantGrant(id)] }));
  }

  /** Breaks the connections of the mount, and both ends hear of that at once. */
  reconnect({ node }: Mounted): void {
    this.wires.died(node.process);
  }
}

async function makeArea(shell: PathShell, name: string): Promise<Area> {
  const inos: InodeNumber[] = [];
  for (const path of [name, `${name}/0`, `${name}/1`, `${name}/2`]) {
    await shell.mkdir(path);
    inos.push((await shell.stat(path)).ino);
  }
  return { name, root: inos[0] as InodeNumber, directories: inos.slice(1), mounts: [] };
}

/** Takes a file across any border: deletes it, and restores it under the other path. */
export async function moveByTrash({ vfs, session }: Mounted, from: string, to: string): Promise<void> {
  const shell = new PathShell(vfs);
  const [{ ino }, [parent, name]] = [await shell.stat(from), await shell.place(from)];
  await shell.remove(from);
  await vfs.whenDurable();
  const { entries } = await session.askTrash({ action: "list", path: "", parent, caller: superuser, after: null });
  const entry = entries.find((one) => one.ino === ino);
  assert(entry !== undefined, "the trash has the file");
  await vfs.restore({ parent, name, ino, timeUs: entry.timeUs }, ...(await shell.place(to)), superuser);
}
