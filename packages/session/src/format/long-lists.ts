/**
 * Claims and releases can name more open files and locks than one frame holds. Then "lists"
 * messages go ahead of them. The server joins the parts first, so half a claim has no effect.
 */
import { CfsError } from "@cfs/core";
import type { ClientMessage } from "./session-format.ts";

export type ListingMessage = ClientMessage & { readonly type: "claim" | "release" };
type Lists = ClientMessage & { readonly type: "lists" };

/** So many files and as many locks take less than 512 KiB. */
const partLength = 8_192;
/** It bounds the memory of the server. */
const partsMax = 512;

export function splitLists(message: ListingMessage): ClientMessage[] {
  const { openFiles } = message;
  const locks = message.type === "claim" ? message.locks : [];
  const part = (at: number): Omit<Lists, "type"> => ({
    openFiles: openFiles.slice(at, at + partLength),
    locks: locks.slice(at, at + partLength),
  });
  const ahead: Lists[] = [];
  let at = 0;
  for (; at + partLength < Math.max(openFiles.length, locks.length); at += partLength) ahead.push({ type: "lists", ...part(at) });
  return [...ahead, { ...message, ...part(at) }];
}

/** The parts that have come on one connection. */
export class ListsAhead {
  readonly #parts: Lists[] = [];

  add(part: Lists): void {
    if (this.#parts.length >= partsMax) throw new CfsError("TOO_BIG", `a mount has more than ${partsMax * partLength} locks or open files`);
    this.#parts.push(part);
  }

  join<Message extends ListingMessage>(message: Message): Message {
    // A release that is ahead has no parts, and can come between those of another one.
    if (this.#parts.length === 0 || (message.type === "release" && message.details?.isAhead === true)) return message;
    const all: (Lists | ListingMessage)[] = [...this.#parts.splice(0), message];
    const locks = all.flatMap((part) => (part.type === "release" ? [] : part.locks));
    return { ...message, locks, openFiles: all.flatMap(({ openFiles }) => openFiles) };
  }
}
