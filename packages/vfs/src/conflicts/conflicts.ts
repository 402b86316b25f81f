/** Late changes that were not applied as they were made, as people hear of them. */
import { CfsError, rootInode } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Name } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import type { PartialState } from "../cache/partial-state.ts";
import type { LatchedErrors } from "../hand-over/latched-errors.ts";
import type { Finding, Place } from "../ports/finding.ts";
import { mustWait } from "../ports/miss.ts";
import type { Remote } from "../ports/remote.ts";

export interface Conflict {
  /** From the root of the file system. "…" stands for directories whose names are unknown. */
  readonly path: string;
  readonly reason: string;
  readonly keptAt: string | null;
  /** Seconds since 1970. */
  readonly atSec: number;
}

export interface ConflictsParts {
  readonly remote: Pick<Remote, "reportConflict" | "fetchPath">;
  readonly state: PartialState;
  readonly errors: LatchedErrors;
  readonly clock: Pick<Clock, "wallTime">;
  readonly logger: Logger;
}

const recentMax = 100;
/** The server may have to search many directories for each. */
const askedMax = 100;
/** A path of the longest names stays far below the largest message. */
const depthMax = 64;

export class Conflicts {
  readonly #parts: ConflictsParts;
  /** Where the inodes were that late changes may name, and the directories above them. */
  readonly #places: Map<InodeNumber, Place> = new Map();
  /** What the server has said about inodes without a place; null if it does not know. */
  readonly #asked: Map<InodeNumber, string | null> = new Map();
  /** Since the mount began. */
  count = 0;
  /** The last ones, oldest first. */
  readonly recent: Conflict[] = [];
  /** For a front end that syncs without a handle. It is called before a waiting sync returns. */
  onConflict: ((finding: Finding, error: CfsError) => void) | null = null;
  /**
   * Whether the front end makes this change again when its sync fails, as a volume does. Such a
   * change needs no place below lost+found and no report. It gets the present xattr names.
   */
  isRepeated: (command: ClientCommand, xattrNames: readonly string[]) => boolean = () => false;

  constructor(parts: ConflictsParts) {
    this.#parts = parts;
  }

  /**
   * Notes the names of these inodes before the cache is dropped. Later no server could tell them:
   * a file does not know its names, and another mount may remove it.
   */
  notePlaces(inodes: readonly InodeNumber[]): void {
    const all = new Map<InodeNumber | 0, Place>();
    for (const directory of inodes.length === 0 ? [] : this.#parts.state.directories())
      for (const { ino, name, proof } of directory.names()) if (proof?.by !== "inode") all.set(ino, { parent: directory.ino, name });
    for (const first of inodes) {
      for (let ino: InodeNumber | 0 = first, depth = 0; ino !== 0 && depth < depthMax; depth++) {
        const place: Place | undefined = all.get(ino);
        if (place !== undefined) this.#places.set(ino, place);
        ino = place?.parent ?? 0;
      }
    }
  }

  notePlace(ino: InodeNumber, place: Place): void {
    this.#places.set(ino, place);
  }

  forgetPlaces(): void {
    if (this.#places.size > 0) this.#places.clear();
    if (this.#asked.size > 0) this.#asked.clear();
  }

  /** Inside a step, before a file is named after the inode. A killed mount has left no names. */
  mustKnowName(ino: InodeNumber): void {
    if (this.#mayAsk(ino)) mustWait(() => this.#ask(ino));
  }

  /** Asks for the directories above the place that this mount does not know. */
  async locate(place: Place): Promise<void> {
    const { parent } = this.#chainOf(place)[0] as Place;
    if (parent !== 0 && this.#mayAsk(parent)) await this.#ask(parent);
  }

  /** As `placeOf`, but it asks the server if it must. */
  async find(ino: InodeNumber): Promise<Place> {
    if (this.#mayAsk(ino)) await this.#ask(ino);
    return this.placeOf(ino);
  }

  #mayAsk(ino: InodeNumber): boolean {
    return ino !== rootInode && !this.#places.has(ino) && !this.#asked.has(ino) && this.#asked.size < askedMax;
  }

  async #ask(ino: InodeNumber): Promise<void> {
    // The report must come also without its path.
    this.#asked.set(ino, (await this.#parts.remote.fetchPath?.(ino).catch(() => null)) ?? null);
  }

  placeOf(ino: InodeNumber): Place {
    const path = this.#asked.get(ino) ?? null;
    const name = Buffer.from(path?.slice(path.lastIndexOf("/") + 1) ?? `inode-${ino}`).toString("latin1") as Name;
    return this.#places.get(ino) ?? { parent: 0, name, ...(path !== null && { path }) };
  }

  /** Returns true if the front end takes care of a change that conflicts. Then its sync fails. */
  leaveToFrontEnd(ino: InodeNumber, command: ClientCommand, xattrNames: readonly string[] = []): boolean {
    if (!this.isRepeated(command, xattrNames)) return false;
    this.#parts.errors.latch(ino, new CfsError("IO", `another mount has changed inode ${ino} while this one was silent`));
    return true;
  }

  /** fsync of the file, and of its directory, fails once. */
  report(finding: Finding): void {
    const { ino, place, reason, keptAt } = finding;
    const { remote, errors, clock, logger } = this.#parts;
    const path = this.#pathOf(place);
    const result = keptAt === null ? reason : `${reason}; the data of this mount is in ${keptAt}`;
    logger.error("a late change conflicts with the work of another mount", { path, result });
    remote.reportConflict?.(path, result);
    const error = new CfsError("IO", `${path}: ${result}`);
    errors.latchAnywhere(error);
    for (const one of [ino, place.parent]) if (one !== 0) errors.latch(one, error);
    this.onConflict?.(finding, error);
    this.add({ path, reason, keptAt, atSec: clock.wallTime().sec });
  }

  /** The session has ended with changes. A mount may have no log, so its status must say that. */
  noteLoss(reason: string): void {
    this.add({ path: "/", reason, keptAt: null, atSec: this.#parts.clock.wallTime().sec });
  }

  /** Also for those that this mount has found in the changes of a killed one. */
  add(conflict: Conflict): void {
    this.count++;
    if (this.recent.push(conflict) > recentMax) this.recent.shift();
  }

  /** The place and the known ones above it, from the top. */
  #chainOf(place: Place): Place[] {
    const chain: Place[] = [];
    for (let at: Place | undefined = place; at !== undefined && chain.length < depthMax;) {
      chain.unshift(at);
      at = at.parent === 0 ? undefined : this.#places.get(at.parent);
    }
    return chain;
  }

  #pathOf(place: Place): string {
    const chain = this.#chainOf(place);
    const { parent } = chain[0] as Place;
    const above = parent === rootInode ? "" : ((parent === 0 ? null : this.#asked.get(parent)) ?? "…");
    return place.path ?? `${above}/${textOf(chain.map(({ name }) => name))}`;
  }
}

/** Names are bytes, and people expect UTF-8. */
export function textOf(names: readonly Name[]): string {
  return Buffer.from(names.join("/"), "latin1").toString("utf8");
}
