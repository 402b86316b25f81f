/**
 * Gives directories the paths and the rights that they had at an event, however they were moved,
 * closed or removed since.
 *
 * Invariant: it hears of every event that its reader gives, in order. So what it keeps is true.
 */
import { RecentMap, rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { accessAclName } from "../access/acl.ts";
import { mayAccess, mayExecute, mayRead } from "../access/permission.ts";
import type { Caller } from "../commands.ts";
import { shardOf } from "../names/placement.ts";
import type { KvState } from "../state/kv-state.ts";
import { FeedGap } from "./batch-reader.ts";
import type { BatchReader } from "./batch-reader.ts";
import { pastDirectoriesOf } from "./feed-records.ts";
import type { DirectoryFacts, FeedEvent, PastDirectory } from "./feed-records.ts";
import { directoryFactsOf } from "./note-events.ts";

/** The first past state from a number on, or else the present one. */
export type FoundDirectory = PastDirectory | DirectoryFacts | "dropped" | null;

export interface Link {
  readonly parent: InodeNumber;
  readonly name: Name;
}

export interface PlaceSource {
  readonly shardCount: number;
  directory(ino: InodeNumber, number: number): Promise<FoundDirectory>;
  /** Searches the live tree for an inode without a home. `parent` is 0 if it is not known. */
  findLink(ino: InodeNumber, parent: InodeNumber | 0): Promise<Link | null>;
}

export interface DirectoryPlace {
  readonly facts: DirectoryFacts;
  readonly above: DirectoryPlace | null;
  /** As bytes, and empty for the root. */
  readonly path: string;
}

/** A name in a directory, or the root. */
export interface NamePlace {
  readonly directory: DirectoryPlace | null;
  readonly path: string;
  /** A search of the live tree has found the name. So path and rights are the present ones. */
  readonly isSearched?: true;
}

type Moment = Pick<BatchReader, "numberIn" | "hasGiven">;

const present: Moment = { numberIn: () => Number.MAX_SAFE_INTEGER, hasGiven: () => false };
const feedPathBytesMax = 32_768;
const keptMax = 4_096;

export async function findDirectory(state: KvState, ino: InodeNumber, number: number): Promise<FoundDirectory> {
  // Read first: if the scan finds no later change, this is still the state that was asked for.
  const inode = state.inode(ino);
  const present = inode?.kind === "directory" && inode.nlink > 0 ? directoryFactsOf(state, inode) : null;
  const past = await state.feed.pastDirectory(ino, number);
  return number < state.feed.first ? "dropped" : (past ?? present);
}

/** Whether the caller could have listed the directory, and read the attributes of its entries. */
export function maySee(caller: Caller, { directory }: NamePlace): boolean {
  for (let at = directory; at !== null; at = at.above) {
    const { acl, ...facts } = at.facts;
    const inode = { ...facts, ino: rootInode, kind: "directory", xattrNames: acl === null ? [] : [accessAclName] } as const;
    const may = (right: number): boolean => mayAccess({ xattr: () => acl }, inode, caller, right);
    if (!may(mayExecute) || (at === directory && !may(mayRead))) return false;
  }
  return true;
}

export class EventPlaces {
  readonly #source: PlaceSource;
  readonly #facts = new RecentMap<InodeNumber, DirectoryFacts>(keptMax);
  #links = new RecentMap<InodeNumber, NamePlace | null>(keptMax);
  #places = new RecentMap<InodeNumber, DirectoryPlace>(keptMax);

  constructor(source: PlaceSource) {
    this.#source = source;
  }

  /** Comes before the questions about the event. */
  pass(event: FeedEvent): void {
    const changed = pastDirectoriesOf(event);
    for (const ino of changed) this.#facts.delete(ino);
    if (changed.length > 0) [this.#places, this.#links] = [new RecentMap(keptMax), new RecentMap(keptMax)];
    if (event.directory !== 0) this.#links.delete(event.ino);
  }

  /** Null if the path cannot be found, or is too long. Throws FeedGap. */
  async ofName(reader: Moment, parent: InodeNumber | 0, name: Name, ino: InodeNumber): Promise<NamePlace | null> {
    if (ino === rootInode) return { directory: null, path: "" };
    if (parent === 0) return this.#search(ino);
    const directory = this.#places.get(parent) ?? (await this.#placeOf(reader, parent));
    return directory && { directory, path: `${directory.path}/${name}` };
  }

  async #search(ino: InodeNumber): Promise<NamePlace | null> {
    const known = this.#links.get(ino);
    if (known !== undefined) return known;
    const link = await this.#source.findLink(ino, 0);
    const place = link && (await new EventPlaces(this.#source).ofName(present, link.parent, link.name, ino));
    return this.#links.set(ino, place && { ...place, isSearched: true });
  }

  async #placeOf(reader: Moment, directory: InodeNumber): Promise<DirectoryPlace | null> {
    const way: [InodeNumber, DirectoryFacts][] = [];
    let place: DirectoryPlace | null = null;
    for (let at = directory; (place = this.#places.get(at) ?? null) === null;) {
      const facts = this.#facts.get(at) ?? (await this.#fetch(reader, at));
      if (facts === null || 2 * way.length > feedPathBytesMax) return null;
      way.push([at, facts]);
      if (at === rootInode) break;
      at = facts.parent as InodeNumber;
    }
    for (const [ino, facts] of way.reverse()) {
      const path: string = place === null ? "" : `${place.path}/${facts.name}`;
      if (path.length > feedPathBytesMax) return null;
      place = this.#places.set(ino, { facts, above: place, path });
    }
    return place;
  }

  async #fetch(reader: Moment, ino: InodeNumber): Promise<DirectoryFacts | null> {
    let facts: DirectoryFacts | null = null;
    for (let number = reader.numberIn(shardOf(ino, this.#source.shardCount)); ;) {
      const found = await this.#source.directory(ino, number);
      if (found === "dropped") throw new FeedGap();
      if (found === null) return null;
      const isPast = "cause" in found;
      if (isPast) number = found.number + 1;
      if (isPast && reader.hasGiven(found)) continue;
      facts ??= found;
      // A directory without a home keeps its name until the first state that has one.
      if (found.name !== "" || ino === rootInode) return this.#facts.set(ino, { ...facts, name: found.name });
      if (isPast) continue;
      const link = await this.#source.findLink(ino, found.parent);
      return link && this.#facts.set(ino, { ...facts, name: link.name });
    }
  }
}
