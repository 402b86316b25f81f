/** What the owner of a mount may send over its control socket: one line of JSON. */
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";

export interface Order {
  /** The command that starts the next worker. */
  readonly upgrade: readonly string[];
}

const lengthMax = 32_768;

export function takeOrder(socket: Socket, obey: (order: Order) => Promise<void>, refuse: (failure: string) => void): void {
  let text = "";
  const take = (chunk: string): void => {
    text += chunk;
    if (!chunk.includes("\n") && text.length <= lengthMax) return;
    socket.off("data", take);
    Promise.resolve(text)
      .then(orderIn)
      .then(obey)
      .catch((reason: unknown) => refuse(reason instanceof CfsError ? reason.text : String(reason)));
  };
  socket.setEncoding("utf8").on("data", take);
}

function orderIn(text: string): Order {
  const words = text.length > lengthMax ? null : (JSON.parse(text) as { readonly upgrade?: unknown } | null)?.upgrade;
  if (Array.isArray(words) && words.length > 0 && words.every((word) => typeof word === "string" && word !== "")) return { upgrade: words };
  throw new CfsError("INVALID", "this mount does not know the order");
}
