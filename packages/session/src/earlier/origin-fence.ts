/**
 * Keeps the inodes of origins from clients before 0.5.0. Those would show an unlisted directory as
 * empty, and copy the holes of a file as zeros.
 *
 * The hello has no room for another flag. So a client says that it knows origins when it meets the
 * first refusal, and a file system without an origin pays nothing.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { hasOrigin } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";

/** One that is forgotten says it again. */
const clientsMax = 65_536;

export class OriginFence {
  readonly #knowing = new RecentMap<ClientId, true>(clientsMax);

  admit(clientId: ClientId): void {
    this.#knowing.set(clientId, true);
  }

  /** For an inode that comes along with a name. The client asks for one that is left out. */
  shown(inode: Inode | null, clientId: ClientId): Inode | null {
    return inode !== null && hasOrigin(inode) && this.#knowing.get(clientId) === undefined ? null : inode;
  }

  /** For an inode that the client has asked for. */
  given(inode: Inode | null, clientId: ClientId): Inode | null {
    if (this.shown(inode, clientId) === inode) return inode;
    throw new CfsError("NOT_SUPPORTED", "this directory shows a bucket, which needs cfs 0.5.0 or later on this machine");
  }
}
