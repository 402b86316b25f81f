/** All shares of a gateway. Every call reaches its files here, so every call is checked. */
import { RecentMap } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Call, Peer } from "../rpc/dispatcher.ts";
import { refusal, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { andThen } from "./file-tree.ts";
import type { FileId } from "./file-tree.ts";
import { tagBytes } from "./share.ts";
import type { Share } from "./share.ts";
import { SharedFile } from "./shared-file.ts";

export interface Located {
  readonly share: Share;
  readonly id: FileId;
}

export class ShareTable {
  readonly list: readonly Share[];
  readonly #logger: Logger;
  readonly #verified = new RecentMap<string, Located>(16_384);

  constructor(list: readonly Share[], logger: Logger) {
    this.list = list;
    this.#logger = logger;
  }

  /** Checks the handle and the client, but not whether the file exists. */
  locate(handle: string, call: Call): Located {
    const located = this.#verified.get(handle) ?? this.#verified.set(handle, this.#verify(handle));
    if (!located.share.allows(call.peer)) this.refuse([located.share], call.peer);
    return located;
  }

  #verify(handle: string): Located {
    if (handle.length <= 2 * tagBytes) throw refusal("BADHANDLE");
    const share = this.list.find(({ tag }) => handle.startsWith(tag));
    const id = share?.idOf(handle) ?? null;
    if (share === undefined || id === null) throw refusal("STALE");
    return { share, id };
  }

  /** Logs why none of these shares lets the client in. */
  refuse(shares: readonly Share[], { address }: Peer): never {
    const next = shares.some((share) => share.allowsAddress(address))
      ? "the client must use a port below 1024"
      : `to let it in, add --allow ${address}, or the same under "allow" in the configuration`;
    this.#logger.warn("a client is not allowed", { client: address, shares: shares.map(({ options }) => options.name).join(" "), next });
    throw refusal("ACCES");
  }

  /** `isExact`: as for `FileTree.status`. */
  open(handle: string, call: Call, isExact = false): Awaitable<SharedFile> {
    const { share, id } = this.locate(handle, call);
    // Only a call that has changed nothing yet can be repeated.
    if (call.storage === null && call.peer.stuck?.has(share.tree) === true) {
      this.#logger.warn("the storage of a share does not answer; its clients wait", {
        share: share.options.name,
        client: call.peer.address,
      });
      throw refusal("DELAY");
    }
    call.storage = share.tree;
    return andThen(
      share.tree.status(id, isExact),
      (status) => new SharedFile(share, { id, status }, share.callerOf(call.credentials, call.peer)),
    );
  }

  openRoot(share: Share, call: Call): Awaitable<SharedFile> {
    return this.open(share.handleOf(share.root), call);
  }

  /** How many sessions with servers have been lost. */
  get epoch(): number {
    return this.list.reduce((sum, { tree }) => sum + tree.sessionLossCount, 0);
  }

  /**
   * A call that began in an earlier epoch may have failed only because of that, so it is repeated.
   */
  statusOf(reason: unknown, epoch: number): Status {
    const status = statusOf(reason, this.#logger);
    return (status === "IO" || status === "STALE") && epoch !== this.epoch ? "DELAY" : status;
  }
}
