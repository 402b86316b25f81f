/** What the script of a run knows: the model of the files, and which service is on where. */
import type { InodeNumber } from "@cfs/core";
import type { Amount } from "@cfs/namespace";
import type { SimRandom } from "../engine/sim-random.ts";
import type { MountNode } from "../mount/mount-node.ts";
import type { SimSite } from "../sites/sim-site.ts";
import { cacheArea, innermost, isWithin, ModelTree, newNode, areas } from "./model-tree.ts";
import type { ModelNode } from "./model-tree.ts";
import { pairName } from "./service-list.ts";
import type { Service } from "./service-list.ts";
import { secret } from "./sim-encryption.ts";
import type { World } from "./world.ts";

export interface Cut {
  readonly name: string;
  readonly area: string;
  readonly cut: number;
  readonly root: InodeNumber;
}

export interface ModelSnapshot extends Cut {
  readonly tree: ModelTree;
  /** The inode that each path had. */
  readonly inodes: ReadonlyMap<string, number>;
}

export interface Deleted {
  readonly path: string;
  readonly ino: InodeNumber;
  readonly node: ModelNode;
  /** Of the world, at the delete. Full drives purge the trash early. */
  readonly fillCount: number;
}

export interface Client {
  readonly node: MountNode;
  /** Null without a tenant. */
  readonly tenant: string | null;
  /** The path as this client has it. */
  readonly own: (path: string) => string;
}

export const noLimit: Amount = { bytes: 2 ** 40, inodes: 2 ** 30 };
/** Locks, the trash and caches keep files for so long. At the end the clocks jump beyond it. */
export const keepSec = 3_600;
const lingerUs = 100_000;
/** In the inode, in the log, in several chunks, and in a segment at once. */
const sizes = [30, 30, 3_000, 3_000, 5_000, 5_000, 20_000, 20_000, 20_000, 150_000, 150_000, 600_000];

export class Scene {
  readonly world: World;
  readonly random: SimRandom;
  /** The site that has the services. */
  readonly home: SimSite;
  readonly tree: ModelTree = new ModelTree();
  readonly on: Set<Service> = new Set();
  readonly snapshots: ModelSnapshot[] = [];
  /** What the trash must have. */
  deleted: Deleted[] = [];
  /** The limits, by directory. */
  readonly quotas: Map<string, Amount> = new Map();
  /** The directory of each service that has one. */
  readonly places: Map<Service, string> = new Map();
  tenant: { readonly id: string; readonly node: MountNode } | null = null;
  /** 0 to 1: changes during which their client may be killed. */
  readonly killRate: number;
  readonly covered: Set<string> = new Set();
  checkCount = 0;
  readonly #clients: readonly MountNode[];
  #nameCount = 0;
  #named = new Set<ModelNode>();
  #gone: { readonly node: ModelNode; readonly atUs: number }[] = [];

  constructor(world: World) {
    this.world = world;
    this.random = world.random;
    this.home = world.pair.a;
    this.killRate = this.random.pick([0, 0.05, 0.15]);
    this.#clients = [12, 13].map((id) => this.home.addMount(id));
    for (const area of areas) this.tree.nodes.set(area, newNode("directory"));
  }

  get clients(): MountNode[] {
    return [...this.#clients, ...(this.tenant === null ? [] : [this.tenant.node])];
  }

  note(...words: readonly (string | number)[]): void {
    this.world.sim.note(0, "step:", ...words);
  }

  /** Never the same twice. The letter keeps files and directories from meeting at one path. */
  newName(letter: string): string {
    return `${letter}${++this.#nameCount}`;
  }

  /** Few different ones, so that dedupe finds copies. */
  drawBytes(): Buffer {
    const noise = Buffer.from(this.random.fork(`bytes ${this.random.below(3)}`).bytes(new Uint8Array(1_009)));
    return Buffer.alloc(this.random.pick(sizes), Buffer.concat([Buffer.from(secret), noise]));
  }

  isBelow(service: Service, path: string): boolean {
    const place = this.places.get(service);
    return place !== undefined && isWithin(path, place);
  }

  isCached(path: string): boolean {
    return this.on.has("caches") && path.startsWith(`${cacheArea}/`);
  }

  /** No link and no rename leaves it. */
  borderOf(path: string): string | null {
    const others = [this.places.get("tenants"), this.places.get("caches")].filter((place) => place !== undefined);
    return innermost([...this.quotas.keys(), ...others], path);
  }

  /** One that reaches all these paths. */
  drawClient(paths: readonly string[]): Client {
    const place = this.places.get("tenants") ?? "";
    if (this.tenant !== null && paths.every((path) => path.startsWith(`${place}/`)) && this.random.chance(0.7))
      return { node: this.tenant.node, tenant: this.tenant.id, own: (path) => path.slice(place.length + 1) };
    return { node: this.random.pick(this.#clients), tenant: null, own: (path) => path };
  }

  /** After each change of the model or of the settings. */
  noteChange(): void {
    const named = new Set(this.tree.nodes.values());
    for (const node of this.#named) if (!named.has(node)) this.#gone.push({ node, atUs: this.world.sim.nowUs });
    this.#named = named;
    for (const [path, node] of this.tree.nodes)
      node.mayGetDate ||= node.kind === "file" && this.isBelow("retention", path) && !this.isCached(path);
  }

  /** Of the files that have just lost their last name. Other mounts still count them in quotas. */
  get lingering(): Amount {
    this.#gone = this.#gone.filter(({ atUs }) => this.world.sim.nowUs < atUs + lingerUs);
    return { bytes: this.#gone.reduce((sum, { node }) => sum + node.bytes.length, 0), inodes: this.#gone.length };
  }

  countPairs(): void {
    for (const one of this.on) for (const other of this.on) this.covered.add(pairName(one, other));
  }
}
