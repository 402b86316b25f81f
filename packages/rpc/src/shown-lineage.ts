/**
 * How a server shows its lineage before a client sends a frame (docs/adr/0085-lineage.md). On
 * HTTP/2 it is a header of the answer. The preface of a local stream cannot grow, so a second local
 * socket sends the text and closes.
 */
import { closeSync } from "node:fs";
import { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import { localConnect, peerUserOf } from "@cfs/native";
import type { PeerUser } from "@cfs/native";

/** Returns why the client must not use this server. `shown` is empty if it has shown none. */
export type LineageJudge = (shown: string, peer: string) => CfsError | null;

export const lineageHeader = "cfs-lineage";
const lengthMax = 256;

export function lineageSocketName(streamName: string): string {
  return `${streamName}/lineage`;
}

/** Takes the descriptor. */
export function showLineage(fd: number, text: string): void {
  const socket = new Socket({ fd, readable: false, writable: true });
  socket.on("error", () => socket.destroy()).end(text, () => socket.destroy());
}

/** `user`: of the stream. The answer of another one does not count. */
export async function askLineage(streamName: string, user: PeerUser, onCancel: (run: () => void) => void): Promise<string> {
  const fd = localConnect(lineageSocketName(streamName));
  if (fd < 0) return "";
  if (peerUserOf(fd) !== user) {
    closeSync(fd);
    return "";
  }
  const socket = new Socket({ fd, readable: true, writable: false });
  onCancel(() => socket.destroy());
  let text = "";
  try {
    for await (const piece of socket) if ((text += String(piece)).length > lengthMax) break;
  } catch (cause) {
    throw new CfsError("UNREACHABLE", "the server of this machine closed the connection before it answered", { cause });
  }
  return text;
}
