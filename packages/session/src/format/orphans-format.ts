/**
 * A server names files without links that it keeps for a mount. The mount sends `closed` for those
 * that it does not use. The list is a reply without a request, which older mounts drop.
 *
 *     | count varint | inode varint … |
 */
import { ByteReader, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { decodeNumbersReply, encodeNumbersReply, releasedReplyId } from "./reply-format.ts";
import type { ServerMessage } from "./server-format.ts";

export const orphansReplyId: number = releasedReplyId - 1;
export const orphansMax = 256;

export function orphansReply(inos: readonly InodeNumber[]): ServerMessage {
  return { type: "reply", id: orphansReplyId, errno: 0, leases: [], body: encodeNumbersReply(inos) };
}

export function decodeOrphans(body: Uint8Array): InodeNumber[] {
  const count = new ByteReader(body, "list of orphans").varint();
  if (count > orphansMax) throw new CfsError("CORRUPT", `a list of ${count} orphans; at most ${orphansMax} are possible`);
  return decodeNumbersReply(body, count) as InodeNumber[];
}
