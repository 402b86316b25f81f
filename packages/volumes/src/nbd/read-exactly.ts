/** Reads from a socket during the negotiation, where speed does not matter. */
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";

export function peerLeft(): CfsError {
  return new CfsError("INTERRUPTED", "the other end has closed the connection");
}

export async function readExactly(socket: Socket, lengthBytes: number): Promise<Buffer> {
  if (lengthBytes === 0) return Buffer.alloc(0);
  return new Promise((resolve, reject) => {
    const look = (): void => {
      const bytes = socket.read(lengthBytes) as Buffer | null;
      if (bytes === null && socket.readable) return;
      socket.off("readable", look).off("end", look).off("close", look);
      if (bytes?.length === lengthBytes) resolve(bytes);
      else reject(peerLeft());
    };
    socket.on("readable", look).on("end", look).on("close", look);
    look();
  });
}
