/**
 * Programs that know what the others have done. A call must see each change that had returned when
 * it began, on whichever mount, and none that had not begun when it returned.
 */
import { unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Attributes, Vfs } from "@cfs/vfs";
import { SafetyViolation } from "../violation.ts";
import { plainFile } from "./crowd-program.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";
import { moveByTrash } from "./tenant-site.ts";
import type { Area, TenantSite } from "./tenant-site.ts";

const readWrite = 0o2;
const appending = { killSetId: false, fromPageCache: false, appends: true } as const;

interface Count {
  begun: number;
  done: number;
}

/** Step n of one mount makes the file `NAME-n` of one byte, and removes that of step n - 2. */
interface Series extends Count {
  readonly name: string;
  readonly parent: InodeNumber;
  readonly writer: Mounted;
}

/** A file to which all append single bytes. It goes from area to area. */
interface Wanderer extends Count {
  readonly ino: InodeNumber;
  readonly name: Name;
  /** Null while it moves. Each stay is another object. */
  stay: { readonly area: Area } | null;
}

/** Null if the name or the inode is gone, as far as the mount can see. */
function unlessGone<Result>(call: () => Result | Promise<Result>): Promise<Result | null> {
  return unless(["NOT_FOUND", "STALE_HANDLE"], call);
}

function lookUp(vfs: Vfs, parent: InodeNumber, name: string): Promise<Attributes | null> {
  return unlessGone(async () => {
    const { attributes } = await vfs.lookup(parent, name as Name, superuser);
    vfs.forget(attributes.ino, 1);
    return attributes;
  });
}

async function makeFile(vfs: Vfs, parent: InodeNumber, name: string): Promise<InodeNumber> {
  const { entry, file } = await vfs.create(parent, name as Name, plainFile, readWrite, superuser);
  await vfs.write(file.handle, 0, Buffer.from("x"), appending);
  await vfs.release(file.handle);
  vfs.forget(entry.attributes.ino, 1);
  return entry.attributes.ino;
}

function stale({ node }: Mounted, what: string): SafetyViolation {
  return new SafetyViolation("nothing is stale", `mount ${node.process.id} ${what}`);
}

export class TenantWatch {
  /** Of all programs that have not ended. */
  readonly running: string[] = [];
  /** How many steps of each kind have returned. */
  readonly counts = { write: 0, read: 0, append: 0, move: 0 };
  readonly #site: TenantSite;
  readonly #series: Series[] = [];
  readonly #wanderers: Wanderer[] = [];

  constructor(site: TenantSite) {
    this.#site = site;
  }

  async start(): Promise<void> {
    const site = this.#site;
    const { admin, areas, sim } = site;
    for (const area of areas) {
      const name = `from-${area.name}` as Name;
      const ino = await site.finish(makeFile(admin.vfs, area.root, name));
      this.#wanderers.push({ ino, name, stay: { area }, begun: 1, done: 1 });
    }
    for (const area of areas) for (const mount of [admin, ...area.mounts]) this.#join(mount, area);
    this.#repeat(admin, "move", () => this.#move(sim.random.pick(this.#wanderers), sim.random.pick(areas)));
  }

  #join(mount: Mounted, area: Area): void {
    const { random } = this.#site.sim;
    const series = { name: `of${mount.node.process.id}`, parent: random.pick(area.directories), writer: mount, begun: 0, done: 0 };
    this.#series.push(series);
    this.#repeat(mount, "write", () => this.#write(series));
    this.#repeat(mount, "read", () =>
      this.#read(mount, random.pick(this.#series.filter(({ parent }) => area.directories.includes(parent)))),
    );
    this.#repeat(mount, "append", () => this.#append(mount, area, random.pick(this.#wanderers)));
  }

  #repeat({ node, session }: Mounted, kind: keyof TenantWatch["counts"], step: () => Promise<void>): void {
    const { sim } = this.#site;
    const name = `${kind} on mount ${node.process.id}`;
    const thinkMeanUs = sim.random.pick([100_000, 600_000]);
    const work = async (): Promise<void> => {
      for (; !this.#site.isStopped; this.counts[kind]++) {
        await new Promise<void>((resolve) => node.process.after(sim.random.exponential(thinkMeanUs), resolve));
        session.checkLeases();
        await step();
      }
      this.running.splice(this.running.indexOf(name), 1);
    };
    this.running.push(name);
    work().catch((reason: unknown) => sim.fail(reason));
  }

  async #write(series: Series): Promise<void> {
    const { name, parent, writer } = series;
    const step = ++series.begun;
    await makeFile(writer.vfs, parent, `${name}-${step}`);
    if (step > 2) await writer.vfs.unlink(parent, `${name}-${step - 2}` as Name, superuser);
    series.done = step;
  }

  /** The last name is missing yet, and the mount may remember that. */
  async #read(mount: Mounted, series: Series): Promise<void> {
    const { done } = series;
    for (const step of [done - 2, done, done + 1].filter((one) => one > 0)) {
      const found = await lookUp(mount.vfs, series.parent, `${series.name}-${step}`);
      const isWrong = step === done ? found?.sizeBytes !== 1 && series.begun < step + 2 : step < done && found !== null;
      if (isWrong) throw stale(mount, `finds ${found?.sizeBytes ?? "no"} bytes in ${series.name}-${step} after step ${done}`);
    }
  }

  /**
   * Also asks by number, as for a handle of NFS: then a tenant remembers that the inode is gone.
   */
  async #append(mount: Mounted, area: Area, wanderer: Wanderer): Promise<void> {
    const { vfs } = mount;
    const { ino, name, done, stay } = wanderer;
    const byNumber = await unlessGone(async () => (await vfs.getAttributes(ino, false)).attributes);
    const byName = await lookUp(vfs, area.root, name);
    if (stay !== null && stay === wanderer.stay && (stay.area === area ? byName === null || byNumber === null : byName !== null))
      throw stale(mount, `is wrong about ${name}, which lies in ${stay.area.name}`);
    for (const { sizeBytes } of [byNumber ?? [], byName ?? []].flat())
      if (sizeBytes < done || sizeBytes > wanderer.begun) throw stale(mount, `finds ${sizeBytes} bytes in ${name}, not ${done}`);
    if (byName === null) return;
    const file = await unlessGone(() => vfs.open(ino, readWrite, superuser));
    if (file === null) return;
    wanderer.begun++;
    if ((await unlessGone(() => vfs.write(file.handle, 0, Buffer.from("x"), appending))) === null) wanderer.begun--;
    else wanderer.done++;
    await vfs.release(file.handle);
  }

  async #move(wanderer: Wanderer, area: Area): Promise<void> {
    const from = wanderer.stay?.area as Area;
    wanderer.stay = null;
    await moveByTrash(this.#site.admin, `${from.name}/${wanderer.name}`, `${area.name}/${wanderer.name}`);
    wanderer.stay = { area };
  }

  /** When all programs have ended. This mount has cached nothing. */
  async mustHaveAllBytes(fresh: Mounted): Promise<void> {
    for (const { ino, name, done } of this.#wanderers) {
      const { sizeBytes } = (await fresh.vfs.getAttributes(ino)).attributes;
      if (sizeBytes !== done) throw new SafetyViolation("nothing is lost", `${name} has ${sizeBytes} of ${done} bytes`);
    }
  }
}
