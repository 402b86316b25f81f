/**
 * The volumes of a cluster, read from their files (packages/volumes/src/cluster). It needs no
 * gateway, and takes no lease from one, so it can lack the writes of the last moment.
 *
 * Invariants: only the records of one page are read. Clients write them, so any text can be there.
 */
import type { Volume, VolumeListReply, VolumeListRequest } from "@cfs/api";
import { gatewayFolders, isDefect } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Port } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { Tenant } from "@cfs/namespace";
import type { FrontEnd } from "./front-ends.ts";
import { byName } from "./host-list.ts";

type Views = Pick<Port<"views">, "dirent" | "inode" | "list" | "xattrText">;
/** A tenant, or the root with an empty id and name. */
type Owner = Pick<Tenant, "id" | "name" | "root">;
type Facts = Pick<Volume, "state" | "sizeBytes" | "usedBytes" | "snapshotCount">;

interface Found {
  readonly owner: Owner;
  readonly name: string;
  readonly ino: InodeNumber;
}

const recordPrefix = "trusted.cfs.record.";
const sourcePrefix = "trusted.cfs.source.";
const namesMax = 100_000;
const pageMax = 1_000;
const readsAtOnce = 32;
const gatewaysMax = 8;
const phases = ["creating", "importing", "ready", "deleting"] as const;
const unknown: Facts = { state: "unknown", sizeBytes: 0, usedBytes: 0, snapshotCount: 0 };

const isSize = (value: unknown): value is number => Number.isSafeInteger(value) && Number(value) >= 0;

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
  return { state, sizeBytes, snapshotCount: snapshots.length, image };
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

async function namesOf(views: Views, owner: Owner, budget: { names: number }): Promise<Found[]> {
  const directory = await find(views, owner, "records", "directory");
  // Any user may make such a directory where there is none. Gateways use only that of root.
  if (directory === null || (await views.inode(live, directory))?.uid !== 0) return [];
  const found: Found[] = [];
  for (let cookie = 0; budget.names > 0;) {
    const { entries, isEnd } = await views.list(live, directory, cookie, pageMax);
    budget.names -= Math.max(1, entries.length);
    for (const { name, ino } of entries) if (/^[A-Za-z0-9][\w.-]{0,63}$/.test(name)) found.push({ owner, name, ino });
    if (isEnd) break;
    cookie = entries.at(-1)?.cookie ?? cookie;
  }
  return found;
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

async function factsOf(views: Views, { owner, ino }: Found): Promise<Facts> {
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

export async function volumeList(
  views: Views,
  owners: readonly Owner[],
  fronts: readonly FrontEnd[],
  { search, countMax, skipCount }: VolumeListRequest,
): Promise<VolumeListReply> {
  const budget = { names: namesMax };
  const all = (await inSteps(owners, (owner) => namesOf(views, owner, budget)))
    .flat()
    .filter(({ owner, name }) => `${owner.name} ${name}`.toLowerCase().includes(search.toLowerCase()))
    .toSorted((one, other) => byName(one.owner.name, other.owner.name) || byName(one.name, other.name));
  const gateways = fronts.filter(({ gateway, state }) => gateway?.kind === "nbd" && state === "connected");
  const volumes = await inSteps(all.slice(skipCount, skipCount + (countMax || pageMax)), async (found) => {
    const { name, owner } = found;
    // Its shard can be dark.
    const facts = await factsOf(views, found).catch((reason: unknown) => {
      if (isDefect(reason)) throw reason;
      return unknown;
    });
    const users = gateways.filter(({ tenantId, gateway }) => tenantId === owner.id && gateway?.serves.includes(name) === true);
    return {
      name,
      tenant: owner.name,
      ...facts,
      openOn: users.slice(0, gatewaysMax).map(({ host, gateway }) => `${host} (${gateway?.address})`),
    };
  });
  return { volumes, totalCount: all.length };
}
