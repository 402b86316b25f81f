/**
 * The part of the tree that one caller may browse and restore. Paths are bytes here, and that of
 * the root is empty.
 *
 * Invariant: a path is followed name by name, and never through a symbolic link. So a path below
 * the directory of a tenant leads nowhere else.
 */
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { isDeleted, ViewTree } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { isUnlisted, live, nameBytesMax } from "@cfs/namespace";
import type { Inode, Snapshot, Tenant } from "@cfs/namespace";
import type { Caller } from "@cfs/trust";
import { TenantRealm } from "../policies/tenant-realm.ts";
import type { RealmPorts } from "../policies/tenant-realm.ts";
import { pathOfSpelling, spelledPath } from "../policies/policy-paths.ts";

export type ReachPorts = RealmPorts & Ports<"trash">;

const pathBytesMax = 4_095;

export const namesOf = (path: string): Name[] => path.split("/").filter((name) => name !== "") as Name[];
export const above = (path: string): string => path.slice(0, path.lastIndexOf("/"));
export const isWithin = (inner: string, outer: string): boolean => `${inner}/`.startsWith(`${outer}/`);
export const topOf = ({ path }: Snapshot): string => (path === "/" ? "" : path);
/** Name by name, so that a client can join the path of a directory with a listed name. */
export const spelled = (path: string): string => path.split("/").map(spelledPath).join("/") || "/";

/** The reverse of `spelled`. Throws INVALID. */
export function parsePath(text: string): string {
  const bytes = pathOfSpelling(text);
  const names = namesOf(bytes);
  const isBad = (name: string): boolean => name === "." || name === ".." || name.length > nameBytesMax || name.includes("\0");
  if (bytes.startsWith("/") && bytes.length <= pathBytesMax && !names.some(isBad)) return names.map((name) => `/${name}`).join("");
  throw new CfsError("INVALID", `"${spelledPath(bytes.slice(0, 200))}" is not a path from the root of the file system`, {
    details: { next: `begin with /, leave out "." and "..", and use at most ${pathBytesMax} bytes, and ${nameBytesMax} for a name` },
  });
}

export interface Way {
  /** From the root down, as far as the path exists. */
  readonly line: readonly Inode[];
  /** Null if nothing has the path. */
  readonly end: Inode | null;
}

export async function wayTo({ views }: Ports<"views">, cut: number, path: string): Promise<Way> {
  const names = namesOf(path);
  const line: Inode[] = [];
  for (let ino: InodeNumber | undefined = rootInode; ino !== undefined;) {
    const inode: Inode | null = await views.inode(cut, ino);
    if (inode === null) break;
    const name = names[line.length];
    line.push(inode);
    ino = name === undefined || inode.kind !== "directory" ? undefined : (await views.dirent(cut, ino, name))?.ino;
  }
  return { line, end: line[names.length] ?? null };
}

/** As `wayTo` for the live tree, but with the names that only a bucket has so far. */
export async function presentWayTo({ views }: Ports<"views">, path: string): Promise<Way> {
  await views.lookAlong(namesOf(path));
  return wayTo({ views }, live, path);
}

/** For the last inode of a way in a snapshot. */
export function mustBeListed(inode: Inode | undefined, { name }: Snapshot): void {
  if (inode === undefined || !isUnlisted(inode)) return;
  throw new CfsError("IO", `this directory shows a bucket, and had not been listed when the snapshot ${name} was taken`, {
    details: { next: "before a snapshot, run: cfs admin origin refresh --all" },
  });
}

export function tenantsOf({ shards }: Ports<"shards">): Tenant[] {
  return [...shards.first.state.trust().tenants.values()];
}

/**
 * `old` had the present path of the tenant at that time. A restore gives a tenant a new directory,
 * so a deleted one counts too.
 */
export async function wasOfTenant(
  engine: Ports<"shards" | "views">,
  tenant: Tenant,
  old: Inode | undefined,
  timeMs: number,
): Promise<boolean> {
  if (old === undefined || timeMs < tenant.createdSec * 1000) return false;
  if (old.ino === tenant.root) return true;
  const path = await new ViewTree(engine.views, live, rootInode).pathOfDirectory(tenant.root);
  const present = await engine.views.inode(live, tenant.root);
  const isSuccessor = path === tenant.path && present !== null && present.birthSec >= Math.floor(timeMs / 1000);
  return isSuccessor && !tenantsOf(engine).some(({ root }) => root === old.ino) && (await isDeleted(engine.views, old.ino));
}

export class Reach {
  readonly engine: ReachPorts;
  readonly top: string;
  readonly #tenant: Tenant | null;

  private constructor(engine: ReachPorts, tenant: Tenant | null, top: string) {
    this.engine = engine;
    this.#tenant = tenant;
    this.top = top;
  }

  static async of(engine: ReachPorts, caller: Caller): Promise<Reach> {
    const realm = await TenantRealm.of(engine, caller);
    if (realm === null) return new Reach(engine, null, "");
    if (realm.path !== null) return new Reach(engine, realm.tenant, realm.path);
    throw new CfsError("NOT_FOUND", "your tenant has no directory any more", { details: { next: "ask an operator to restore it" } });
  }

  get tenantId(): string | null {
    return this.#tenant?.id ?? null;
  }

  /** What was deleted earlier has never been the tenant's. */
  get sinceMs(): number {
    return (this.#tenant?.createdSec ?? 0) * 1000;
  }

  /** No text means the top, of the snapshot if there is one. */
  path(text: string, snapshot: Snapshot | null = null): string {
    if (text === "") return snapshot !== null && isWithin(topOf(snapshot), this.top) ? topOf(snapshot) : this.top;
    const path = parsePath(text);
    if (isWithin(path, this.top)) return path;
    throw new CfsError("NOT_PERMITTED", "this path is outside of your tenant", {
      details: { next: `name a path in ${spelled(this.top)}` },
    });
  }

  /** That of another tenant looks like one that does not exist. */
  async snapshot(name: string): Promise<Snapshot> {
    const found = (await this.engine.snapshots.list()).find((one) => one.name === name);
    if (found !== undefined && (await this.wayIn(found, this.path("", found))).end !== null) return found;
    throw new CfsError("NOT_FOUND", `there is no snapshot ${spelledPath(pathOfSpelling(name))}`, {
      details: { next: "see: cfs admin snapshot list" },
    });
  }

  /** A cut has the names of the whole tree, but its snapshot keeps only the data below its top. */
  async wayIn(snapshot: Snapshot, path: string): Promise<Way> {
    const nowhere = { line: [], end: null };
    if (!isWithin(path, topOf(snapshot))) return nowhere;
    const way = await wayTo(this.engine, snapshot.cut, path);
    if (this.#tenant === null) return way;
    return (await wasOfTenant(this.engine, this.#tenant, way.line[namesOf(this.top).length], snapshot.timeMs)) ? way : nowhere;
  }
}
