/**
 * Changes the names of an origin's directories, on the node that serves each of them.
 *
 * Invariant: names change only under the leases to write the directory and all that leaves it. So
 * mounts cache an origin as they cache any directory.
 */
import { CfsError, inParallel, shardKeyOf, shownName, slicesOf, unless } from "@cfs/core";
import type { ClientId, InodeNumber, Name } from "@cfs/core";
import type { CallsOf, Shards } from "@cfs/engine";
import { hasWriteBack, isOwnName, isUnlisted, listDirectory, nameHash, originItemsMax, originMarkOf, shardOf } from "@cfs/namespace";
import type { Caller, KvState, NamedDirent, SkippedKeys } from "@cfs/namespace";
import { openSessionIn } from "@cfs/session/server";
import { InodeStock } from "./inode-stock.ts";
import type { ListedFile, NamePage } from "./keys.ts";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";
import { isWatched } from "./write-back/doubts.ts";

type Entry = Pick<NamedDirent, "name" | "ino">;
export type Owner = Pick<Caller, "uid" | "gid">;

export interface Importer extends Owner {
  /** False for a name that must stay as it is. It is asked again in the turn of the proposal. */
  readonly mayChange?: (name: Name) => boolean;
}

interface ClearedPage {
  readonly fileCount: number;
  readonly directories: readonly Entry[];
}

interface ClearCalls {
  /** Removes the files of its first page. */
  originClear(directory: InodeNumber, isForced: boolean): Promise<ClearedPage>;
  originUnlink(parent: InodeNumber, entry: Entry, isForced: boolean): Promise<void>;
}

export interface Clearing {
  readonly signal?: AbortSignal;
  /** Also removes what the bucket lacks. Without it, that is an error. */
  readonly isForced?: boolean;
  readonly onFiles?: (count: number) => void;
}

/** Each may be a transaction, and mounts wait for the directory meanwhile. */
const directoriesPerLease = 64;
export const nobody: ClientId = "" as ClientId;
export const root: Owner = { uid: 0, gid: 0 };

const always = (): boolean => true;

function unsentError(name: Name): CfsError {
  return new CfsError("BUSY", `the bucket may lack ${shownName(name)}, which is new, changed or open`, {
    details: { next: "stop the programs and run: cfs admin origin flush PATH; or give it up with --force" },
  });
}

export class DirectoryChanges {
  readonly #node: OriginNode;
  readonly stock: InodeStock;
  readonly #callsOf: CallsOf<ClearCalls>;
  /** A listing that is under way lacks what is cleared behind it. */
  onClear: (directory: InodeNumber) => void = () => undefined;

  constructor(node: OriginNode) {
    const { shards } = node.parts.engine;
    this.#node = node;
    this.stock = new InodeStock(shards);
    this.#callsOf = shards.offer<ClearCalls>({
      originClear: (...what) => this.#clearPage(...what),
      originUnlink: async (parent, entry, isForced) => {
        const { id = 0 } = node.marked(parent)?.mark ?? {};
        const isUnsent = (): boolean => !isForced && this.#stateOf(parent).origins.unsent.inode(id, entry.ino) !== null;
        await this.unlink(parent, entry, () => !isUnsent());
        if (isUnsent()) throw unsentError(entry.name);
      },
    });
  }

  #stateOf(ino: InodeNumber): KvState {
    return this.#node.parts.engine.shards.ofInode(ino).state;
  }

  /** Takes no lease if the directory has it all. Returns the files that a directory hides. */
  async take(directory: InodeNumber, page: Omit<NamePage, "skipped">, owner: Importer): Promise<ListedFile[]> {
    const { mayChange = always } = owner;
    const state = this.#stateOf(directory);
    const { id = 0, key = "" } = this.#node.marked(directory)?.mark ?? {};
    const files = page.files.filter(({ name }) => mayChange(name) && !isWatched(state, id, key + name));
    const directories = page.directories.filter(mayChange);
    const etagOf = (name: Name): string | undefined => {
      const dirent = state.dirent(directory, name);
      const inode = dirent?.kind === "file" ? state.inode(dirent.ino) : null;
      return inode === null ? undefined : `${inode.sizeBytes} ${originMarkOf(state, inode)?.etag}`;
    };
    const fileAt = (name: Name): Entry[] => {
      const dirent = state.dirent(directory, name);
      return dirent?.kind === "file" ? [{ name, ino: dirent.ino }] : [];
    };
    const isDirectory = (name: Name): boolean => state.dirent(directory, name)?.kind === "directory";
    await state.prefetch([...directories, ...files.map(({ name }) => name)], etagOf);
    for (const some of slicesOf(
      directories.filter((name) => !isDirectory(name)),
      directoriesPerLease,
    )) {
      await this.changeFiles(directory, some.flatMap(fileAt), [], owner);
      await this.makeDirectories(directory, some, owner);
    }
    const changed = files.filter(({ name, sizeBytes, etag }) => !isDirectory(name) && etagOf(name) !== `${sizeBytes} ${etag}`);
    for (const some of slicesOf(changed, originItemsMax))
      await this.changeFiles(
        directory,
        some.flatMap(({ name }) => fileAt(name)),
        some,
        owner,
      );
    return files.filter(({ name }) => isDirectory(name));
  }

  /** At most `originItemsMax` of each. A removed file stays for the mounts that have it open. */
  async changeFiles(directory: InodeNumber, gone: readonly Entry[], files: readonly ListedFile[], owner: Importer): Promise<void> {
    if (gone.length + files.length === 0) return;
    const { engine, clock } = this.#node.parts;
    const inos = await this.stock.inSlot(shardKeyOf(directory), files.length);
    const added = files.map((file, at) => ({ ...file, ino: inos[at] as InodeNumber }));
    await this.#node.underLeases([directory, ...gone.map(({ ino }) => ino)], async (_open, shards) => {
      const [shard, number] = [shards.ofInode(directory), shardOf(directory, shards.count)];
      const removed = gone.map(({ name, ino }) => ({ name, ino, heir: engine.sharing.heirOf(ino, nobody) }));
      for (const { heir } of removed) if (heir !== null) await openSessionIn(shard, heir);
      const { uid, gid, mayChange = always } = owner;
      const isFree = ({ name }: Pick<Entry, "name">): boolean => mayChange(name);
      const change = { directory, removed: removed.filter(isFree), added: added.filter(isFree), uid, gid, time: clock.wallTime() };
      await changeOriginIn(shards, number, { kind: "files", ...change });
      // A close that came before the commit has found nothing to remove.
      for (const { ino, heir } of removed.filter((one) => one.heir !== null && shard.state.inode(one.ino)?.nlink === 0)) {
        const next = engine.sharing.heirOf(ino, nobody);
        if (next !== null && next !== heir) await openSessionIn(shard, next);
        if (next !== heir) await shard.run(next === null ? { type: "reap", ino } : { type: "handOver", ino, clientId: next });
      }
    });
  }

  /** They go to the shards of all servers, because the leader of a file fetches it. */
  async makeDirectories(
    parent: InodeNumber,
    names: readonly Name[],
    { uid, gid, mayChange = always }: Importer,
    mode = 0o755,
  ): Promise<void> {
    const { engine, clock } = this.#node.parts;
    const { team, count } = engine.shards;
    const home = shardOf(parent, count);
    const staysHome = team.others.length === 0 || hasWriteBack(this.#node.marked(parent)?.inode ?? { xattrNames: [] });
    const nodes = await Promise.all(
      names.map(async (name) => {
        const hash = nameHash(`${parent}/${name}` as Name);
        const shard = staysHome || team.isDark(hash % count) ? home : hash % count;
        return { name, isLocal: shard === home, ino: await this.stock.forDirectory(shard, Math.floor(hash / count)) };
      }),
    );
    await this.#node.underLeases([parent], async (_open, shards) => {
      const make = async ({ name, ino }: Entry): Promise<unknown> => {
        if (!mayChange(name)) return null;
        const node = { parent, name, ino, kind: "directory", mode, umask: 0, rdev: 0, target: null } as const;
        const command = { type: "makeNode", ...node, caller: { uid, gid, groups: null }, time: clock.wallTime() } as const;
        return unless(["EXISTS"], () => shards.commit(home, command, "a directory was not made"));
      };
      await inParallel(
        nodes.filter(({ isLocal }) => isLocal),
        directoriesPerLease,
        make,
      );
      for (const node of nodes.filter(({ isLocal }) => !isLocal)) await make(node);
    });
  }

  /** With null the directory is unlisted. `isWanted` is asked in the turn of the proposal. */
  async markListed(directory: InodeNumber, skipped: SkippedKeys | null, isWanted = (): boolean => true): Promise<void> {
    const { shards: present } = this.#node.parts.engine;
    const found = this.#node.marked(directory);
    if (found === null) return;
    const commit = (shards: Shards): Promise<void> =>
      isWanted() ? changeOriginIn(shards, shardOf(directory, shards.count), { kind: "listed", directory, skipped }) : Promise.resolve();
    if (isUnlisted(found.inode) !== (skipped === null)) return this.#node.underLeases([directory], (_open, shards) => commit(shards));
    const old = this.#stateOf(directory).origins.skippedIn(found.mark.id, directory) ?? { count: 0, keys: [] };
    if (skipped !== null && JSON.stringify(old) !== JSON.stringify(skipped)) await commit(present);
  }

  /** Removes all that is in a directory of any node. */
  async clear(directory: InodeNumber, clearing: Clearing = {}): Promise<void> {
    for (;;) {
      clearing.signal?.throwIfAborted();
      if (this.#node.isClosed) throw new CfsError("AGAIN", "this server does not serve any more");
      const { fileCount, directories } = await this.#callsOf.ofInode(directory).originClear(directory, clearing.isForced === true);
      if (fileCount + directories.length === 0) return;
      clearing.onFiles?.(fileCount);
      for (const entry of directories) await this.removeTree(directory, entry, clearing);
    }
  }

  /** It stays if a listing has put something into it meanwhile. */
  async removeTree(parent: InodeNumber, entry: Entry, clearing: Clearing = {}): Promise<void> {
    await this.clear(entry.ino, clearing);
    await this.#callsOf.ofInode(parent).originUnlink(parent, entry, clearing.isForced === true);
  }

  async #clearPage(directory: InodeNumber, isForced: boolean): Promise<ClearedPage> {
    // The mark proves that only objects lose their names here, and none of a user's own files.
    if (this.#node.marked(directory) === null) return { fileCount: 0, directories: [] };
    this.onClear(directory);
    const entries = await listDirectory(this.#stateOf(directory), directory, 0, originItemsMax);
    const files = entries.filter(({ kind }) => kind !== "directory").slice(0, originItemsMax);
    const isOwn = ({ name }: Entry): boolean => {
      const found = this.#node.marked(directory);
      return found !== null && isOwnName(this.#stateOf(directory), found.inode, name);
    };
    const own = files.filter(isOwn);
    if (own[0] !== undefined && !isForced) throw unsentError(own[0].name);
    if (entries.length > 0) await this.markListed(directory, null);
    for (const entry of own) await this.unlink(directory, entry, always);
    await this.changeFiles(directory, files, [], root);
    this.onClear(directory);
    return { fileCount: files.length, directories: entries.filter(({ kind }) => kind === "directory") };
  }

  /** A directory stays unless it is empty. `isWanted` is asked in the turn of the proposal. */
  async unlink(parent: InodeNumber, { name, ino }: Entry, isWanted: () => boolean): Promise<void> {
    const { clock } = this.#node.parts;
    await this.#node.underLeases([parent, ino], async (_open, shards) => {
      const dirent = this.#node.marked(parent) && this.#stateOf(parent).dirent(parent, name);
      if (dirent?.ino !== ino || !isWanted()) return;
      const command = {
        type: "unlink",
        parent,
        name,
        directory: dirent.kind === "directory",
        caller: { ...root, groups: null },
        time: clock.wallTime(),
      } as const;
      await unless(["NOT_EMPTY"], () => shards.commit(shardOf(parent, shards.count), command, "a directory of an origin stays"));
    });
  }
}
