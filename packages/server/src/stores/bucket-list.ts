/**
 * The buckets of a cluster, read from their directories. It needs no gateway, and takes no lease.
 *
 * Invariants: only the settings of one page are read. The way to a root follows no symbolic link.
 */
import type { Bucket, BucketListReply } from "@cfs/api";
import { CfsError, isDefect, rootInode, shownText } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import { ViewTree } from "@cfs/engine";
import type { Port } from "@cfs/engine";
import { live, nameBytesMax } from "@cfs/namespace";
import { namesOf, spelled } from "../files/reach.ts";
import type { FrontEnd } from "../fleet/front-ends.ts";
import type { Owner } from "../fleet/owners.ts";
import { directoryBatches } from "../lists/directory-batches.ts";
import type { Batch, LongLists } from "../lists/long-lists.ts";

export interface BucketSources {
  readonly views: Port<"views">;
  readonly lists: LongLists;
  readonly owners: readonly Owner[];
  readonly fronts: readonly FrontEnd[];
  readonly tenantId: string | null;
}

interface Found {
  readonly owner: Owner;
  readonly root: string;
  readonly name: Name;
  readonly ino: InodeNumber;
}

const defaultRoot = "/buckets";
const rootsMax = 16;

const rules: ListRules<Found> = {
  textOf: ({ owner, name }) => `${owner.name} ${name}`,
  keyOf: ({ owner, name, root }) => [owner.name, name, root],
  orders: { name: ({ name }) => name, tenant: ({ owner }) => owner.name },
};

export const namesOfRoot = (root: string): Name[] => namesOf(Buffer.from(root).toString("latin1"));
const plainRoot = (root: string): string => `/${namesOf(root).join("/")}`;
const isStep = (name: string): boolean => !/^\.(?:\.|snapshots)?$|\0/.test(name) && name.length <= nameBytesMax;

/** A gateway of no tenant serves all of them. It reports its root itself, so any text can come. */
function servedRoots(fronts: readonly FrontEnd[], ownerId: string): string[] {
  const reported = fronts.flatMap(({ gateway, tenantId }) =>
    gateway?.kind === "s3" && ["", ownerId].includes(tenantId) ? gateway.serves : [],
  );
  const roots = new Set(reported.filter((root) => namesOfRoot(root).every(isStep)).map(plainRoot));
  return roots.size === 0 ? [defaultRoot] : [...roots].toSorted().slice(0, rootsMax);
}

/** The directories that hold the buckets of one owner, as names below its top. */
export function bucketRootsOf(fronts: readonly FrontEnd[], ownerId: string): Name[][] {
  return [defaultRoot, ...servedRoots(fronts, ownerId)].map(namesOfRoot);
}

/** Only such a directory holds buckets. In any other, a change would harm ordinary files. */
export function chosenRoot(fronts: readonly FrontEnd[], { id }: Owner, wanted: string): string {
  const served = servedRoots(fronts, id);
  if (wanted !== "" && [defaultRoot, ...served].includes(plainRoot(wanted))) return plainRoot(wanted);
  if (wanted === "" && served.length === 1) return served[0] ?? defaultRoot;
  throw new CfsError("INVALID", wanted === "" ? "the S3 gateways serve several roots" : "no S3 gateway serves this root now", {
    details: { next: `name one of these with --root: ${shownText(served.join(", "))}` },
  });
}

export async function directoryOf(views: Port<"views">, owner: Owner, root: string): Promise<InodeNumber | null> {
  let ino = owner.root;
  for (const name of namesOfRoot(root)) {
    const dirent = await views.dirent(live, ino, name);
    if (dirent?.kind !== "directory") return null;
    ino = dirent.ino;
  }
  return ino;
}

async function* bucketBatches({ views, owners, fronts }: BucketSources): AsyncGenerator<Batch<Found>, void, void> {
  const gateways = fronts.filter(({ gateway }) => gateway?.kind === "s3");
  for (const owner of owners) {
    for (const root of new Set([defaultRoot, ...servedRoots(gateways, owner.id)])) {
      const directory = await directoryOf(views, owner, root);
      if (directory === null) continue;
      // A server without buckets never loads the rules of S3.
      const { isBucketName } = await import("@cfs/s3/admin");
      for await (const entries of directoryBatches(views, live, directory)) {
        const buckets = entries.filter(({ kind, name }) => kind === "directory" && isBucketName(name));
        yield { rows: buckets.map(({ name, ino }) => ({ owner, root, name, ino })), readCount: entries.length };
      }
    }
  }
}

async function describe(views: Port<"views">, tree: ViewTree, { owner, root, name, ino }: Found): Promise<Bucket[]> {
  const head = { name, tenant: owner.name, root };
  const { storedSettings } = await import("@cfs/s3/admin");
  try {
    const [inode, top] = [await views.inode(live, ino), await tree.pathOfDirectory(owner.root)];
    if (inode === null || top === null) return [];
    const settings = await storedSettings(name, inode.xattrNames, (attribute) => views.xattrText(live, ino, attribute));
    const path = spelled([top, ...namesOfRoot(root), name].join("/"));
    return [{ ...head, path, uid: inode.uid, createdMs: Math.max(0, inode.birthSec) * 1000, settings }];
  } catch (reason) {
    if (isDefect(reason)) throw reason;
    // Its shard can be dark.
    return [{ ...head, path: "", uid: 2 ** 32 - 1, createdMs: 0, settings: null }];
  }
}

export async function bucketList(sources: BucketSources, query: PageQuery): Promise<BucketListReply> {
  const { views, lists, fronts, tenantId } = sources;
  const { rows, page } = await lists.page({ id: "buckets", tenantId, rules, batches: () => bucketBatches(sources) }, query);
  const tree = new ViewTree(views, live, rootInode);
  const buckets = (await Promise.all(rows.map((found) => describe(views, tree, found)))).flat();
  return { buckets, page, roots: servedRoots(fronts, tenantId ?? "") };
}
