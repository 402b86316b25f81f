/**
 * A server asks a mount whether a program has a file open to write. The question is a reply without
 * a request, which older mounts drop. The mount answers with the message `writer`.
 *
 *     | 2 | id varint | inode varint |
 */
import type { InodeNumber } from "@cfs/core";
import { orphansReplyId } from "./orphans-format.ts";
import { decodeNumbersReply, encodeNumbersReply } from "./reply-format.ts";
import type { ServerMessage } from "./server-format.ts";
import type { ClientMessage } from "./session-format.ts";

export const writerReplyId: number = orphansReplyId - 1;

export function writerQuestion(id: number, ino: InodeNumber): ServerMessage {
  return { type: "reply", id: writerReplyId, errno: 0, leases: [], body: encodeNumbersReply([id, ino]) };
}

export function writerAnswer(question: Uint8Array, mount: { writingSinceMs?(ino: InodeNumber): number | null } | null): ClientMessage {
  const [id, ino] = decodeNumbersReply(question, 2) as [number, InodeNumber];
  return { type: "writer", id, sinceMs: mount?.writingSinceMs?.(ino) ?? null };
}
