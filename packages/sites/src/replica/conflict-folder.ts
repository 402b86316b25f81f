/**
 * The losing versions, in `/.cfs-conflicts/ID`. Each one is an inode with its own owner and rights,
 * and a note in an attribute. Only root can enter the folder, because the directories above the
 * original may have kept readers out.
 *
 * Invariant: an entry gets its name only when it is complete and durable.
 */
import { draftName } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { pagesOf } from "@cfs/vfs";
import type { LiveTree } from "@cfs/vfs";
import { nullOn } from "./contents.ts";
import { Edit } from "./edit.ts";
import { acrossBorders } from "./free-space.ts";
import { isConflictId } from "./item-format.ts";
import type { Node, Place } from "./item-format.ts";
import { xattrsOf } from "./nodes.ts";
import type { ReplicaPorts, ReplicaSettings, SiteConflict } from "./ports.ts";
import { decode, encode, malformed } from "./shape-format.ts";
import { conflictsFolder } from "./shared-tree.ts";
import type { Scrap } from "./site-drafts.ts";
import { noteShape } from "./state-format.ts";
import type { ConflictNote } from "./state-format.ts";

const noteName = "trusted.cfs.conflict";
/** That of this release, and that of release 0.2.0. */
const draftNames = [draftName("site", "version"), "draft" as Name] as const;

export interface Version {
  readonly node: Node;
  /** Writes the content. */
  readonly fill?: (edit: Edit) => Promise<void>;
  readonly beside?: InodeNumber;
}

export interface Listed {
  readonly id: string;
  readonly place: Place;
  readonly loser: Inode;
  readonly note: ConflictNote;
}

export function hasNote({ xattrs }: Node): boolean {
  return xattrs.some(({ name }) => name === noteName);
}

export function withNote(node: Node, note: ConflictNote | null): Node {
  const others = node.xattrs.filter(({ name }) => name !== noteName);
  return { ...node, xattrs: note === null ? others : [...others, { name: noteName, value: encode(noteShape, note) }] };
}

/** Durable when it returns. */
export async function putVersion(
  ports: ReplicaPorts,
  { node, fill, beside }: Version,
  draft: Place,
  to: Place,
  victim: Edit | null,
): Promise<void> {
  const { liveTree } = ports.vfs;
  const [sync, time] = [liveTree.watchDurability(), ports.clock.wallTime()];
  await Edit.discard(liveTree, draft, time);
  try {
    const edit = await Edit.make(liveTree, draft, node, time, beside);
    await fill?.(edit);
    await edit.finish(node);
    await sync();
    const move = { inode: edit.inode, from: draft.parent, to: to.parent, victim: victim?.inode };
    await acrossBorders(ports, move, (crosses) => edit.rename(draft, to, victim, crosses));
    await sync();
  } finally {
    await Edit.discard(liveTree, draft, time);
  }
}

export class ConflictFolder {
  readonly ino: InodeNumber;
  /** As of the last `recount`. */
  count = 0;
  readonly #ports: ReplicaPorts;
  readonly #settings: ReplicaSettings;
  readonly #tree: LiveTree;
  readonly #scrap: Scrap;

  constructor(ports: ReplicaPorts, settings: ReplicaSettings, ino: InodeNumber, scrap: Scrap) {
    this.#scrap = scrap;
    this.ino = ino;
    this.#ports = ports;
    this.#settings = settings;
    this.#tree = ports.vfs.liveTree;
  }

  #at(name: string): Place {
    return { parent: this.ino, name: name as Name };
  }

  async has(id: string): Promise<boolean> {
    return (await this.#tree.child(this.ino, id as Name)) !== null;
  }

  async recount(): Promise<void> {
    const drafts = await Promise.all(draftNames.map((name) => this.has(name)));
    this.count = (await this.#tree.existing(this.ino)).entryCount - drafts.filter(Boolean).length;
  }

  /** What a kill has left. No `add` may be under way. */
  async discardDrafts(): Promise<void> {
    for (const name of draftNames) await this.#scrap.discard(this.#at(name)).catch(nullOn("NOT_PERMITTED"));
  }

  #shown(id: string, note: Uint8Array, sizeBytes: number): SiteConflict {
    const { kind, path, timeMs, hasFirstWon } = decode(noteShape, note);
    const keptPath = kind === "removed" || kind === "moved" ? null : `/${conflictsFolder}/${this.#settings.id}/${id}`;
    return { id, kind, path, winner: hasFirstWon === this.#settings.isFirst ? "mine" : "theirs", timeMs, keptPath, sizeBytes };
  }

  /** The node has its note. One call at a time. */
  async add(id: string, version: Version): Promise<void> {
    if (await this.has(id)) return;
    const { node } = version;
    const conflict = this.#shown(id, xattrsOf(node).get(noteName) ?? malformed("a conflict without a note"), node.sizeBytes);
    await putVersion(this.#ports, version, this.#at(draftNames[0]), this.#at(id), null);
    await this.recount();
    this.#ports.onConflict(conflict);
  }

  /** Lists a file that has its note already. */
  async adopt(id: string, inode: Inode, from: Place): Promise<void> {
    await new Edit(this.#tree, inode, this.#ports.clock.wallTime()).rename(from, this.#at(id));
    await this.recount();
    const note = await this.#noteOf(id, inode);
    if (note !== null) this.#ports.onConflict(this.#shown(id, note, inode.sizeBytes));
  }

  async find(id: string): Promise<Listed | null> {
    const loser = isConflictId(id) ? await this.#tree.child(this.ino, id as Name) : null;
    const note = await this.#noteOf(id, loser);
    return loser && note && { id, place: this.#at(id), loser, note: decode(noteShape, note) };
  }

  async remove(id: string): Promise<void> {
    await this.#scrap.discard(this.#at(id));
    await this.recount();
  }

  async #noteOf(name: string, inode: Inode | null): Promise<Uint8Array | null> {
    return inode !== null && isConflictId(name) ? this.#tree.xattr(inode.ino, noteName) : null;
  }

  async list(countMax: number): Promise<SiteConflict[]> {
    let oldest: SiteConflict[] = [];
    for await (const entries of pagesOf(this.#tree, await this.#tree.existing(this.ino), false)) {
      const found = entries.map(async ({ name, inode }) => {
        const note = await this.#noteOf(name, inode).catch(nullOn("STALE_HANDLE"));
        return note === null ? [] : [this.#shown(name, note, inode.kind === "file" ? inode.sizeBytes : 0)];
      });
      oldest = oldest
        .concat(...(await Promise.all(found)))
        .sort((one, other) => one.timeMs - other.timeMs)
        .slice(0, countMax);
    }
    return oldest;
  }
}
