/**
 * The volumes of a cluster, read from their files (packages/volumes/src/cluster). It needs no
 * gateway, and takes no lease from one, so it can lack the writes of the last moment.
 *
 * Invariants: only the records of one page are read, unless the order needs all. Clients write
 * them, so any text can be there.
 */
import type { Volume, VolumeListReply, VolumeListRequest, VolumeSnapshot } from "@cfs/api";
import { gatewayFolders, isDefect } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { matcherOf, PageWindow } from "@cfs/core/paging";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import type { Port } from "@cfs/engine";
import { live } from "@cfs/namespace";
import { directoryBatches } from "../lists/directory-batches.ts";
import type { Batch, LongLists } from "../lists/long-lists.ts";
import type { FrontEnd } from "./front-ends.ts";
import { byName } from "./host-list.ts";
import type { Owner } from "./owners.ts";

type Views = Pick<Port<"views">, "dirent" | "inode" | "list" | "xattrText">;
type Facts = Pick<Volume, "state" | "sizeBytes" | "usedBytes" | "snapshotCount" | "snapshots" | "writer" | "movingTo">;

export interface VolumeSources {
  readonly views: Views;
  readonly lists: LongLists;
  readonly owners: readonly Owner[];
  readonly fronts: readonly FrontEnd[];
  readonly tenantId: string | null;
}

interface Found {
  readonly owner: Owner;
  readonly name: string;
  readonly ino: InodeNumber;
  /** Only if the order needs them. */
  readonly facts?: Facts;
}

const recordPrefix = "trusted.cfs.record.";
const sourcePrefix = "trusted.cfs.source.";
const namesMax = 100_000;
const pageMax = 1_000;
const readsAtOnce = 32;
const gatewaysMax = 8;
const phases = ["creating", "importing", "ready", "deleting"] as const;
const unknown: Facts = { state: "unknown", sizeBytes: 0, usedBytes: 0, snapshotCount: 0, snapshots: [], writer: "", movingTo: "" };
const snapshotsMax = 200;
const clientLengthMax = 128;

const rules: ListRules<Found> = {
  textOf: ({ owner, name }) => `${owner.name} ${name}`,
  keyOf: ({ owner, name }) => [owner.name, name],
  orders: {
    name: ({ name }) => name,
    state: ({ facts = unknown }) => facts.state,
    size: ({ facts = unknown }) => facts.sizeBytes,
    used: ({ facts = unknown }) => facts.usedBytes,
    snapshots: ({ facts = unknown }) => facts.snapshotCount,
  },
};

const isSize = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;
const isName = (value: unknown): value is string => typeof value === "string" && /^[A-Za-z0-9][\w.-]{0,63}$/.test(value);

function snapshotOf(value: unknown): VolumeSnapshot[] {
  const { name, createdAt } = Object(value) as Record<string, unknown>;
  const timeMs = typeof createdAt === "string" ? Date.parse(createdAt) : 0;
  return isName(name) ? [{ name, timeMs: isSize(timeMs) ? timeMs : 0 }] : [];
}

/** The attachment of a plain export name has no key, and can outlast its dead gateway. */
function writersOf({ attachments, migration, epoch }: Readonly<Record<string, unknown>>): Pick<Facts, "writer" | "movingTo"> {
  const nameOf = ({ client }: Record<string, unknown>): string =>
    typeof client === "string" ? client.slice(0, clientLengthMax).toWellFormed() : "";
  const first = Object(Array.isArray(attachments) ? attachments[0] : null) as Record<string, unknown>;
  if (first["isReadOnly"] !== false || first["key"] === null) return { writer: "", movingTo: "" };
  // A detach by 0.3.0 leaves the migration of an earlier writer in the record.
  const next = Object(migration) as Record<string, unknown>;
  return { writer: nameOf(first), movingTo: isSize(epoch) && next["epoch"] === epoch + 1 ? nameOf(next) : "" };
}

/** Null for what is no record of format 1. */
export function parseVolumeRecord(text: string): (Omit<Facts, "usedBytes"> & { readonly image: string }) | null {
  let fields: Readonly<Record<string, unknown>>;
  try {
    fields = Object(JSON.parse(text)) as Record<string, unknown>;
  } catch {
    return null;
  }
  const { format, phase, sizeBytes, snapshots, image } = fields;
  const state = phases.find((known) => known === phase);
  if (format !== 1 || state === undefined || !isSize(sizeBytes) || !Array.isArray(snapshots)) return null;
  if (typeof image !== "string" || !/^[\w-]{1,64}\/[\w-]{1,64}$/.test(image)) return null;
  return {
    state,
    sizeBytes,
    snapshotCount: snapshots.length,
    snapshots: snapshots.slice(0, snapshotsMax).flatMap(snapshotOf),
    ...writersOf(fields),
    image,
  };
}

async function find(views: Views, { root }: Owner, path: string, kind: "file" | "directory"): Promise<InodeNumber | null> {
  const names = [gatewayFolders.volumes, ...path.split("/")];
  let ino = root;
  for (const [at, name] of names.entries()) {
    const dirent = await views.dirent(live, ino, name as Name);
    if (dirent?.kind !== (at === names.length - 1 ? kind : "directory")) return null;
    ino = dirent.ino;
  }
  return ino;
}

export async function hasVolume(views: Views, owner: Owner, name: string): Promise<boolean> {
  return isName(name) && (await find(views, owner, `records/${name}`, "file")) !== null;
}

async function* namesOf(views: Views, owners: readonly Owner[]): AsyncGenerator<Found[], void, void> {
  for (const { owner, directory } of await inSteps(owners, async (one) => ({
    owner: one,
    directory: await find(views, one, "records", "directory"),
  }))) {
    // Any user may make such a directory where there is none. Gateways use only that of root.
    if (directory === null || (await views.inode(live, directory))?.uid !== 0) continue;
    for await (const entries of directoryBatches(views, live, directory))
      yield entries.filter(({ name }) => isName(name)).map(({ name, ino }) => ({ owner, name, ino }));
  }
}

/** As `cfs volume list`: a clone that is not complete has what its source had. */
async function usedBytesOf(views: Views, owner: Owner, image: string): Promise<number> {
  const ino = await find(views, owner, image, "file");
  const inode = ino === null ? null : await views.inode(live, ino);
  if (inode === null) return 0;
  const mark = inode.xattrNames.find((name) => name.startsWith(sourcePrefix));
  const noted = mark === undefined ? null : await views.xattrText(live, inode.ino, mark);
  return noted !== null && isSize(Number(noted)) ? Number(noted) : inode.allocatedBytes;
}

async function readFacts(views: Views, { owner, ino }: Found): Promise<Facts> {
  const names = (await views.inode(live, ino))?.xattrNames.filter((name) => name.startsWith(recordPrefix)) ?? [];
  const newest = names.toSorted(byName).at(-1);
  const record = newest === undefined ? null : parseVolumeRecord((await views.xattrText(live, ino, newest)) ?? "");
  if (record === null) return unknown;
  const { image, ...facts } = record;
  return { ...facts, usedBytes: await usedBytesOf(views, owner, image) };
}

async function inSteps<Item, Result>(items: readonly Item[], read: (item: Item) => Promise<Result>): Promise<Result[]> {
  const results: Result[] = [];
  for (let at = 0; at < items.length; at += readsAtOnce) results.push(...(await Promise.all(items.slice(at, at + readsAtOnce).map(read))));
  return results;
}

/** Its shard can be dark. */
function factsOf(views: Views, found: Found): Promise<Facts> {
  return readFacts(views, found).catch((reason: unknown) => {
    if (isDefect(reason)) throw reason;
    return unknown;
  });
}

function describe(views: Views, fronts: readonly FrontEnd[], rows: readonly Found[]): Promise<Volume[]> {
  const gateways = fronts.filter(({ gateway, state }) => gateway?.kind === "nbd" && state === "connected");
  return inSteps(rows, async (found) => {
    const { name, owner } = found;
    const users = gateways.filter(({ tenantId, gateway }) => tenantId === owner.id && gateway?.serves.includes(name) === true);
    const openOn = users.slice(0, gatewaysMax).map(({ host, gateway }) => `${host} (${gateway?.address})`);
    return { name, tenant: owner.name, ...(await factsOf(views, found)), openOn };
  });
}

export async function volumePage({ views, lists, owners, fronts, tenantId }: VolumeSources, query: PageQuery): Promise<VolumeListReply> {
  const [fits, needsFacts] = [matcherOf(query.search), query.order !== "" && !query.order.endsWith("name")];
  const withFacts = async (found: Found): Promise<Found> => ({ ...found, facts: { ...(await factsOf(views, found)), snapshots: [] } });
  async function* batches(): AsyncGenerator<Batch<Found>, void, void> {
    for await (const all of namesOf(views, owners)) {
      const rows = all.filter((found) => fits(rules.textOf(found)));
      yield { rows: needsFacts ? await inSteps(rows, withFacts) : rows, readCount: all.length };
    }
  }
  const { rows, page } = await lists.page({ id: "volumes", tenantId, rules, batches }, query);
  return { volumes: await describe(views, fronts, rows), totalCount: page.matchCount, page };
}

/** For a request without `page`, which counts rows. Its reply has no space for the snapshots. */
export async function volumeList(
  views: Views,
  owners: readonly Owner[],
  fronts: readonly FrontEnd[],
  { search, countMax, skipCount }: VolumeListRequest,
): Promise<VolumeListReply> {
  const query = { search, order: "", after: "", limit: skipCount + (countMax || pageMax) };
  const window = new PageWindow(rules, query);
  let readCount = 0;
  for await (const all of namesOf(views, owners)) {
    for (const found of all) window.add(found);
    if ((readCount += Math.max(1, all.length)) >= namesMax) break;
  }
  const first = window.cut(query);
  const volumes = await describe(views, fronts, first?.rows.slice(skipCount) ?? []);
  return { volumes: volumes.map((one) => ({ ...one, snapshots: [] })), totalCount: first?.page.matchCount ?? 0 };
}
