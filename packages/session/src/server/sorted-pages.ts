/**
 * Answers the request for a page of a directory in the order of paths.
 *
 * Nobody caches such a page, so its entries get no leases. An entry that another session may be
 * changing comes without its inode. The client asks for that one by itself, which recalls the
 * lease.
 */
import { withinMemory } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { SortedNames } from "@cfs/namespace";
import type { SortedDirents } from "@cfs/namespace";
import { encodeSortedReply } from "../format/sorted-format.ts";
import type { SortedInode, SortedRequest } from "../format/sorted-format.ts";
import { withLoadedPage } from "./loaded-page.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { findLog, isInTree, logOf } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

export interface SortedPagesParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;
  readonly sharing: Pick<Sharing, "isSettled">;
}

/** One scan reads a smaller directory. */
const preparedNamesMin = 2_048;

export class SortedPages {
  readonly #parts: SortedPagesParts;
  readonly #names = new SortedNames({ bytesMax: withinMemory(192 << 20, 1 / 5) });

  constructor(parts: SortedPagesParts) {
    this.#parts = parts;
  }

  /**
   * Sorts a large directory, which can take seconds. This comes before the lease: writers would
   * wait for a session that has not heard of its lease yet.
   */
  async prepare({ parent, from }: SortedRequest): Promise<void> {
    const { state } = logOf(this.#parts.shards, parent);
    if ((state.inode(parent)?.entryCount ?? 0) >= preparedNamesMin) await this.#names.page(state, parent, from, 1);
  }

  /** The session has a lease on the directory. */
  answer(request: SortedRequest, clientId: ClientId): Promise<Uint8Array> {
    const { parent, from, limit } = request;
    return withLoadedPage(
      this.#parts.shards,
      request,
      (state) => this.#names.page(state, parent, from, limit),
      ({ entries, isEnd }) => encodeSortedReply({ entries: entries.map((entry) => this.#shown(entry, request, clientId)), isEnd }),
    );
  }

  #shown({ name, kind, ino }: SortedDirents["entries"][number], { xattrName, within }: SortedRequest, id: ClientId): SortedInode {
    const { shards, sharing } = this.#parts;
    const log = findLog(shards, ino);
    const inode = log !== null && log.whenUnlocked(ino) === null && sharing.isSettled(id, ino) ? log.state.inode(ino) : null;
    if (log === null || inode === null || (within !== undefined && !isInTree(shards, inode, within)))
      return { name, kind, inode: null, xattr: null };
    return { name, kind, inode, xattr: inode.xattrNames.includes(xattrName) ? log.state.xattr(ino, xattrName) : null };
  }
}
