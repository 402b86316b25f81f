/**
 * The settings of the trash, and what users ask of it (docs/internals/trash.md). All but
 * `mayRestore` runs on the coordinator.
 *
 * Invariant: a reply has no name of an entry that its caller may not restore, not even as a cursor.
 */
import { CfsError, isDraftPath, mayActAs, rootInode, Serial } from "@cfs/core";
import type { IdRange, InodeNumber, Name } from "@cfs/core";
import { isEntryOf, live, nameBytesMax, trashRootsMax } from "@cfs/namespace";
import type { TrashId, TrashRoot, TrashSettings, TrashSums } from "@cfs/namespace";
import type { ListedTrash, TrashPage, TrashPort, TrashQuery } from "@cfs/session/server";
import type { Shards } from "../../shards/shards.ts";
import { successorOf } from "../../shards/views/view-paths.ts";
import type { Views } from "../../shards/views/views.ts";
import { TrashExcess } from "./trash-excess.ts";
import type { TrashExcessParts } from "./trash-excess.ts";
import { TrashPaths } from "./trash-paths.ts";
import type { TrashPurger } from "./trash-purger.ts";
import { changeTrashIn, TrashShards } from "./trash-shards.ts";
import type { Scanned } from "./trash-shards.ts";

export interface TrashParts extends TrashExcessParts {
  readonly views: Views;
  readonly purger: Pick<TrashPurger, "round" | "shrink">;
  /** The first shard has other settings, and the mounts must hear of that. */
  readonly onChange: () => void;
}

/** With the longest paths, a page stays below 1 MiB. */
const pageEntries = 200;
/** A request that finds nothing reads so many pages, and then lets the mount ask again. */
const scansMax = 16;
/** Entries without a time need the setting of their deleted directory, so it stays for so long. */
const replacedRoundsMax = 240;
const lastName = "\xff".repeat(nameBytesMax) as Name;

export class Trash implements TrashPort {
  readonly excess: TrashExcess;
  readonly #onChange: () => void;
  readonly #shards: Shards;
  readonly #all: TrashShards;
  readonly #views: Views;
  readonly #turns = new Serial();
  /** The settings that all shards are known to have. */
  #settledNumber = 0;
  /** By deleted directory: for how many rounds it has had a successor. */
  #replacedRounds = new Map<InodeNumber, number>();

  constructor(parts: TrashParts) {
    const { shards, views, purger } = parts;
    this.excess = new TrashExcess(parts);
    this.#onChange = parts.onChange;
    this.#shards = shards;
    this.#views = views;
    this.#all = new TrashShards(shards, purger);
  }

  get #settings(): TrashSettings {
    return this.#shards.first.state.trash.settings;
  }

  get #wasEverSet(): boolean {
    return this.#shards.list.some(({ state }) => state.trash.settings.number > 0);
  }

  get roots(): readonly TrashRoot[] {
    return this.#settings.roots;
  }

  async sums(): Promise<TrashSums> {
    return this.#wasEverSet ? await this.#all.sums() : { entryCount: 0, heldBytes: 0 };
  }

  /** Null unless the trash has the directory. */
  async lastNameOf(directory: InodeNumber): Promise<Name | null> {
    return (await this.#all.directory(directory, { uid: 0, gid: 0, groups: [] }))?.lastName ?? null;
  }

  /** With its path, as root sees it. Null unless the trash has it. */
  async entry(id: TrashId): Promise<ListedTrash | null> {
    const entry = this.#wasEverSet ? await this.#all.entry(id) : null;
    const paths = new TrashPaths({ all: this.#all, views: this.#views }, { uid: 0, gid: 0, groups: [] });
    return entry && ((await placed([entry], paths, ""))[0] ?? null);
  }

  hasTier(): Promise<boolean> {
    return this.#all.hasTier();
  }

  /**
   * For a writer that has seen that its file does not fit, and so never fills the drives. Nothing
   * goes unless that can make it fit.
   */
  async shrink(bytes: number): Promise<void> {
    const { heldBytes } = await this.sums();
    if (bytes <= 0 || heldBytes < bytes || (await this.hasTier())) return;
    const restBytes = bytes - (await this.excess.takeBack(bytes, "short"));
    if (restBytes > 0) await this.#all.shrink(restBytes / heldBytes);
  }

  /** Afterwards the entries so far do not depend on the settings any more. */
  whenJudged(): Promise<void> {
    return this.#all.judge();
  }

  /** All shards follow the new list when this resolves. Entries keep their time. */
  change(rootsOf: (old: readonly TrashRoot[]) => readonly TrashRoot[]): Promise<void> {
    return this.#turns.run(async () => {
      const settings = { number: this.#settings.number + 1, roots: rootsOf(this.roots) };
      if (settings.roots.length > trashRootsMax) {
        throw new CfsError("NO_SPACE", `${trashRootsMax} directories at most can have a trash`, {
          details: { next: "set one on a directory above them" },
        });
      }
      await changeTrashIn(this.#shards.first, { kind: "settings", settings });
      this.#onChange();
      await this.settle();
    });
  }

  /** An epoch can end when only the first shard has the settings, so the worker calls this too. */
  async settle(): Promise<void> {
    const settings = this.#settings;
    if (settings.number <= this.#settledNumber) return;
    await this.#all.settle(settings);
    this.#settledNumber = Math.max(this.#settledNumber, settings.number);
  }

  /** A round of the worker. A new directory with the path of a deleted one gets its setting. */
  async followPaths(): Promise<void> {
    const rounds = new Map<InodeNumber, number>();
    for (const setting of this.roots.toReversed()) {
      const root = await successorOf(this.#views, setting);
      if (root === null) continue;
      const count = (this.#replacedRounds.get(setting.root) ?? 0) + 1;
      const isPassedOn = (all: readonly TrashRoot[]): boolean => all.some((one) => one.root === root);
      const isSet = (all: readonly TrashRoot[]): boolean => all.some((one) => one.root === setting.root);
      rounds.set(setting.root, count);
      const isOver = count > replacedRoundsMax || (this.roots.length === trashRootsMax && !isPassedOn(this.roots));
      if (isPassedOn(this.roots) && !isOver) continue;
      await this.whenJudged();
      await this.change((old) => [
        ...old.filter((one) => !isOver || one.root !== setting.root),
        ...(isSet(old) && !isPassedOn(old) ? [{ ...setting, root }] : []),
      ]);
    }
    this.#replacedRounds = rounds;
  }

  /** Whether a trash is set on the path, above it or below it. */
  async #isSetNear(path: string): Promise<boolean> {
    const { roots } = this;
    if (roots.some((one) => `${one.path}/`.startsWith(`${path}/`) || path.startsWith(`${one.path}/`))) return true;
    // A directory may have been renamed since.
    let at: InodeNumber | undefined = rootInode;
    for (const name of [...path.split("/").slice(1), ""] as Name[]) {
      const here: InodeNumber = at;
      if (roots.some(({ root }) => root === here)) return true;
      at = name === "" || name.length > nameBytesMax ? undefined : (await this.#views.dirent(live, here, name))?.ino;
      if (at === undefined) break;
    }
    return false;
  }

  async mayRestore(id: TrashId, ids: IdRange): Promise<boolean> {
    const entry = this.#wasEverSet ? await this.#all.entry(id) : null;
    return entry !== null && isEntryOf((uid) => mayActAs(ids, uid), entry);
  }

  async answer(query: TrashQuery): Promise<TrashPage> {
    if (!this.#shards.team.isCoordinator) throw new CfsError("INVALID", "only the coordinator answers for the trash");
    if (!this.#wasEverSet) return { entries: [], leftCount: 0, next: null, isUnset: true };
    const page = await (query.action === "purge" ? this.#only(query) : this.#list(query));
    if (query.action === "list")
      return { ...page, isUnset: page.next === null && query.parent === 0 && !(await this.#isSetNear(query.path)) };
    const due: ListedTrash[] = [];
    for (const entry of page.entries) if (await this.#mayPurge(query.caller.uid, entry)) due.push(entry);
    const entries = await this.#all.purge(due);
    return { entries, leftCount: page.entries.length - entries.length, next: page.next, isUnset: false };
  }

  /** The entries in a directory need it for their path. */
  async #mayPurge(uid: number, entry: ListedTrash): Promise<boolean> {
    if (uid !== 0 && uid !== entry.uid) return false;
    return entry.kind !== "directory" || (await this.#all.ofDirectory(entry.ino, null, 1)).entries.length === 0;
  }

  async #only({ parent, after, caller }: TrashQuery): Promise<Omit<TrashPage, "isUnset">> {
    const entry = after?.parent === parent ? await this.#all.entry(after) : null;
    return { entries: entry !== null && isEntryOf((uid) => uid === caller.uid, entry) ? [entry] : [], leftCount: 0, next: null };
  }

  async #list(query: TrashQuery): Promise<Omit<TrashPage, "isUnset">> {
    const { caller, parent } = query;
    const isCallers = (entry: ListedTrash): boolean => isEntryOf((uid) => uid === caller.uid, entry);
    const paths = new TrashPaths({ all: this.#all, views: this.#views }, caller);
    let { after } = query;
    let shard = after === null ? 0 : this.#all.shardOf(after.ino);
    for (let scanCount = 1; ; scanCount++) {
      const scanned: Scanned = await (parent === 0
        ? this.#all.ofShard(shard, after, pageEntries)
        : this.#all.ofDirectory(parent, after, pageEntries));
      const own = scanned.entries.filter(isCallers);
      const entries = parent === 0 ? await placed(own, paths, query.path) : own;
      const isEnd = scanned.last === null && (parent !== 0 || shard === this.#shards.count - 1);
      if (isEnd) return { entries, leftCount: 0, next: null };
      const last = scanned.last ?? scanned.entries.at(-1);
      if (last !== undefined && (entries.length > 0 || (scanCount >= scansMax && scanned.last !== null))) {
        const isShown = own.some(({ ino, name }) => ino === last.ino && name === last.name);
        return { entries, leftCount: 0, next: isShown ? last : { ...last, name: lastName } };
      }
      after = scanned.last;
      if (after === null) shard++;
    }
  }
}

/** Those at or below `prefix`, with their paths. */
async function placed(entries: readonly ListedTrash[], paths: TrashPaths, prefix: string): Promise<ListedTrash[]> {
  const found: ListedTrash[] = [];
  for (const entry of entries) {
    const home = await paths.of(entry.parent);
    // The worker is about to purge it.
    if (entry.expiresMs === 0 && home !== null && isDraftPath(`${home.path}/${entry.name}`)) continue;
    const place = home?.isDiscarded === true ? null : home;
    const path = place === null ? "" : `${place.path}/${entry.name}`;
    if (prefix === "" || path === prefix || path.startsWith(`${prefix}/`))
      found.push({ ...entry, path, isParentLive: place?.isLive === true });
  }
  return found;
}
