/**
 * Reads the tree at a cut, over the shards of all nodes. The cut `live` reads the present tree,
 * without leases: it can lack what a mount has not sent yet.
 *
 * Nodes of older releases answer none of these calls, so callers first see that a cut is kept.
 */
import { hash } from "node:crypto";
import { CfsError, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName, hasOrigin, listDirectoryAt, live, nameError, rulesWithViewFacts, shardOf } from "@cfs/namespace";
import type { DirectoryPage, Dirent, Inode, KvState, ReadableState, Snapshot } from "@cfs/namespace";
import type { LookAtOrigin } from "@cfs/session/server";
import type { Shards } from "../shards.ts";
import type { CallsOf } from "../team.ts";

interface ViewCalls {
  viewInode(cut: number, ino: InodeNumber): Inode | null;
  viewFacts(cut: number, inos: readonly InodeNumber[]): Promise<(InodeFacts | null)[]>;
  viewText(cut: number, ino: InodeNumber, name: string): string | null;
  viewDirent(cut: number, parent: InodeNumber, name: Name): Dirent | null;
  viewList(cut: number, parent: InodeNumber, cookie: number, limit: number): Promise<DirectoryPage>;
  readonly viewLook: LookAtOrigin;
  /** For each cut the parent of the directory; 0 where it does not exist, or the cut is gone. */
  viewParents(cuts: readonly number[], directory: InodeNumber): (InodeNumber | 0)[];
  viewSteps(cuts: readonly number[], directory: InodeNumber, name: Name): (Step | null)[];
}

/** What a list of names is sorted by. */
export type InodeFacts = Pick<Inode, "kind" | "sizeBytes" | "uid" | "mtimeSec" | "mtimeNsec">;

function factsOf(inode: Inode | null): InodeFacts | null {
  return inode && { kind: inode.kind, sizeBytes: inode.sizeBytes, uid: inode.uid, mtimeSec: inode.mtimeSec, mtimeNsec: inode.mtimeNsec };
}

/** From a directory to a subdirectory. */
export interface Step {
  readonly next: InodeNumber;
  /** Directories with the same gate let the same users pass. Empty: they let all pass. */
  readonly gate: string;
}

function stepOf(view: ReadableState, directory: InodeNumber, name: Name): Step | null {
  const [inode, dirent] = [view.inode(directory), view.dirent(directory, name)];
  if (inode === null || dirent?.kind !== "directory") return null;
  const { uid, gid, mode, xattrNames } = inode;
  const acl = xattrNames.includes(accessAclName) ? view.xattr(directory, accessAclName) : null;
  const rights = acl === null ? mode & 0o111 : `${mode & 0o777} ${hash("sha256", acl, "base64")}`;
  return { next: dirent.ino, gate: rights === 0o111 ? "" : `${uid} ${gid} ${rights}` };
}

/** Damage can close a circle of directories. */
const depthMax = 100_000;
/** Each can take two seconds, and a person waits. */
const looksMax = 10;

const withoutOrigins: LookAtOrigin = () => Promise.reject(new CfsError("IO", "this server reads no buckets"));

export class Views {
  readonly #shards: Shards;
  readonly #callsOf: CallsOf<ViewCalls>;

  constructor(shards: Shards, looker: () => LookAtOrigin | undefined = () => undefined) {
    const stateOf = (ino: InodeNumber): KvState => shards.ofInode(ino).state;
    this.#shards = shards;
    this.#callsOf = shards.offer<ViewCalls>({
      viewInode: (cut, ino) => structuredClone(stateOf(ino).at(cut).inode(ino)),
      viewFacts: async (cut, inos) => {
        const read = (ino: InodeNumber, state: KvState): Inode | null => (cut === live ? state.peekInode(ino) : state.at(cut).inode(ino));
        await Promise.all([...Map.groupBy(inos, stateOf)].map(async ([state, own]) => state.prefetch(own, read)));
        return inos.map((ino) => factsOf(read(ino, stateOf(ino))));
      },
      viewText: (cut, ino, name) => {
        const bytes = stateOf(ino).at(cut).xattr(ino, name);
        return bytes === null ? null : Buffer.from(bytes).toString();
      },
      viewDirent: (cut, parent, name) => stateOf(parent).at(cut).dirent(parent, name),
      viewList: (cut, parent, cookie, limit) => listDirectoryAt(stateOf(parent), cut, parent, cookie, limit),
      viewLook: (ino, name) => (looker() ?? withoutOrigins)(ino, name),
      viewParents: (cuts, directory) => {
        const state = stateOf(directory);
        const kept = new Set(state.versions.cuts.kept);
        return cuts.map((cut) => (kept.has(cut) ? (state.at(cut).inode(directory)?.parent ?? 0) : 0));
      },
      viewSteps: (cuts, directory, name) => {
        const state = stateOf(directory);
        const kept = new Set([live, ...state.versions.cuts.kept]);
        return cuts.map((cut) => (kept.has(cut) ? stepOf(state.at(cut), directory, name) : null));
      },
    });
  }

  inode(cut: number, ino: InodeNumber): Promise<Inode | null> {
    return this.#callsOf.ofInode(ino).viewInode(cut, ino);
  }

  /** In the order of `inos`, with one call for each node. Older nodes need one for each inode. */
  async facts(cut: number, inos: readonly InodeNumber[]): Promise<(InodeFacts | null)[]> {
    const { team, count, map } = this.#shards;
    const isKnownToAll = (map?.rulesVersion ?? 1) >= rulesWithViewFacts;
    const nodes = inos.map((ino) => team.ownerOf(shardOf(ino, count)));
    const ask = async ([node, own]: [number, InodeNumber[]]): Promise<[number, Iterator<InodeFacts | null, undefined>]> => {
      const calls = this.#callsOf(node);
      const isBatched = isKnownToAll || node === team.self;
      const found = await (isBatched ? calls.viewFacts(cut, own) : Promise.all(own.map((ino) => calls.viewInode(cut, ino).then(factsOf))));
      return [node, found.values()];
    };
    const answers = new Map(await Promise.all([...Map.groupBy(inos, (_, at) => nodes[at] ?? 0)].map(ask)));
    return nodes.map((node) => answers.get(node)?.next().value ?? null);
  }

  /** An extended attribute, as UTF-8. It needs rules version 10. */
  xattrText(cut: number, ino: InodeNumber, name: string): Promise<string | null> {
    return this.#callsOf.ofInode(ino).viewText(cut, ino, name);
  }

  dirent(cut: number, parent: InodeNumber, name: Name): Promise<Dirent | null> {
    return this.#callsOf.ofInode(parent).viewDirent(cut, parent, name);
  }

  list(cut: number, parent: InodeNumber, cookie: number, limit: number): Promise<DirectoryPage> {
    return this.#callsOf.ofInode(parent).viewList(cut, parent, cookie, limit);
  }

  /**
   * Has an origin fetch the names of a live path, and all names of a directory at its end. The
   * other calls see only what programs have used. The caller must hold no lease.
   */
  async lookAlong(names: readonly Name[]): Promise<void> {
    let ino = rootInode;
    for (const name of [...names, null]) {
      const inode = await this.inode(live, ino);
      if (inode === null || (name !== null && nameError(name) !== null)) return;
      for (let count = 1; hasOrigin(inode) && (await this.#callsOf.ofInode(ino).viewLook(ino, name)) === null; count++)
        if (count === looksMax) throw new CfsError("BUSY", "the bucket is still being listed", { details: { next: "try again" } });
      const dirent = name === null ? null : await this.dirent(live, ino, name);
      if (dirent?.kind !== "directory") return;
      ({ ino } = dirent);
    }
  }

  /** For each cut; null where the name is no directory, or the cut is gone. */
  steps(cuts: readonly number[], directory: InodeNumber, name: Name): Promise<(Step | null)[]> {
    return this.#callsOf.ofInode(directory).viewSteps(cuts, directory, name);
  }

  /** The name that the inode has in its home at the cut; null if the home is unknown or wrong. */
  async nameInHome(cut: number, { ino, home }: Pick<Inode, "ino" | "home">): Promise<Name | null> {
    if (home === undefined) return null;
    return (await this.dirent(cut, home.parent, home.name))?.ino === ino ? home.name : null;
  }

  /**
   * Divides the snapshots by where the directory was at their cuts: `inside` at or below their
   * root, `outside` provably elsewhere. One in which the directory does not exist is in neither.
   */
  async placeOf(directory: InodeNumber, snapshots: readonly Snapshot[]): Promise<{ inside: Snapshot[]; outside: Snapshot[] }> {
    const found = { inside: [] as Snapshot[], outside: [] as Snapshot[] };
    let level = new Map([[directory, snapshots]]);
    for (let depth = 0; level.size > 0 && depth < depthMax; depth++) {
      const above: [InodeNumber, Snapshot][] = [];
      for (const [at, open] of level) {
        const parents = await this.#callsOf.ofInode(at).viewParents(
          open.map(({ cut }) => cut),
          at,
        );
        for (const [index, snapshot] of open.entries()) {
          const parent = parents[index] ?? 0;
          if (parent === 0) continue;
          if (at === snapshot.root) found.inside.push(snapshot);
          else if (at === rootInode) found.outside.push(snapshot);
          else above.push([parent, snapshot]);
        }
      }
      level = new Map([...Map.groupBy(above, ([parent]) => parent)].map(([at, pairs]) => [at, pairs.map(([, snapshot]) => snapshot)]));
    }
    return found;
  }
}
