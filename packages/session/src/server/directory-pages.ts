/**
 * Answers the requests for a page of a directory, in the order of its cookies.
 *
 * Invariant: all inodes of a reply are read, and their leases granted, in the one step before it.
 */
import type { ClientId, GrantedLease, InodeNumber } from "@cfs/core";
import { listDirectory } from "@cfs/namespace";
import type { KvState, NamedDirent } from "@cfs/namespace";
import { firstPagesOf } from "../earlier/first-pages.ts";
import { encodeDirectoryReply } from "../format/reply-format.ts";
import type { ListedInode } from "../format/reply-format.ts";
import type { Request } from "../format/session-format.ts";
import { loadForPage } from "./cold-records.ts";
import { withLoadedPage } from "./loaded-page.ts";
import type { NameAnswersParts } from "./name-answers.ts";
import { later, mustBeAwaited } from "./replies.ts";
import type { Asker, Leases, ReplyBody, SendReply, Wait } from "./replies.ts";
import { findLog } from "./shard-logs.ts";

/** A page of the longest names with inline data stays below 1 MiB. */
const pageEntriesWithInline = 192;

export class DirectoryPages {
  readonly #parts: NameAnswersParts;
  readonly #entriesMax: number;

  constructor(parts: NameAnswersParts, entriesMax: number) {
    this.#parts = parts;
    this.#entriesMax = entriesMax;
  }

  /** The head of a reply is bounded, so a page with inline data holds fewer entries. */
  entriesMax(withInline: boolean): number {
    return withInline ? Math.min(this.#entriesMax, pageEntriesWithInline) : this.#entriesMax;
  }

  /** The session must have a lease on the directory. `leases` are the new ones. */
  page(request: Request & { kind: "directory" }, clientId: ClientId, leases: Leases, wait: Wait): Promise<ReplyBody> {
    const { parent, cookie, limit, withInline } = request;
    const count = Math.min(limit, this.entriesMax(withInline));
    const list = async (state: KvState): Promise<{ entries: NamedDirent[] }> => ({
      entries: await listDirectory(state, parent, cookie, count),
    });
    return withLoadedPage(this.#parts.shards, request, list, (page) => {
      const granted = [...leases];
      const entries = this.#entries(page.entries, withInline, { clientId, granted, wait });
      return { errno: 0, body: encodeDirectoryReply(entries, page.entries.length < count, withInline), leases: granted };
    });
  }

  firstPages(parents: readonly InodeNumber[], clientId: ClientId, send: SendReply, wait: Wait): null {
    const granted: GrantedLease[] = [];
    const stateOf = (parent: InodeNumber): KvState | null => {
      const log = findLog(this.#parts.shards, parent);
      return log !== null && this.#parts.sharing.mayRead(clientId, parent) && log.whenUnlocked(parent) === null ? log.state : null;
    };
    const withInodes = (page: readonly NamedDirent[]): ListedInode[] => this.#entries(page, false, { clientId, granted, wait });
    const pages = firstPagesOf({ stateOf, withInodes, load: (page) => loadForPage(this.#parts.shards, page, {}) }, parents);
    const reply = pages.then((body) => ({ errno: 0, body, leases: granted }));
    later(reply, send, granted);
    return null;
  }

  /** What a reply says about each name. */
  #entries(page: readonly NamedDirent[], withInline: boolean, { clientId, granted, wait }: Asker): ListedInode[] {
    mustBeAwaited(wait);
    const entries: ListedInode[] = [];
    for (const dirent of page) {
      const inode = this.#parts.shown(dirent.ino, withInline, clientId, granted);
      // Removed since the page was read: the client's own command did that, so it knows.
      if (inode === null && this.#isGone(dirent.ino)) continue;
      entries.push({ dirent, inode });
    }
    return entries;
  }

  /** A transaction that has made the name may not have made the inode yet. */
  #isGone(ino: InodeNumber): boolean {
    const log = findLog(this.#parts.shards, ino);
    return log !== null && log.whenUnlocked(ino) === null && log.state.inode(ino) === null;
  }
}
