/** Turns the directories that a walk wants in one go into one request for each server. */
import type { InodeNumber } from "@cfs/core";
import { decodeFirstPages, firstPagesEntriesMax, firstPagesMax } from "../format/first-pages-format.ts";
import type { FirstPagesRequest } from "../format/first-pages-format.ts";

type Ask = (request: FirstPagesRequest) => Promise<{ readonly body: Uint8Array }>;

interface Unsent {
  readonly parents: InodeNumber[];
  readonly pages: Promise<Map<InodeNumber, Uint8Array>>;
  entryCount: number;
}

export class PageRequests {
  readonly #ask: Ask;
  /** By server. They leave with the next microtask. */
  readonly #unsent: Map<number, Unsent> = new Map();

  constructor(ask: Ask) {
    this.#ask = ask;
  }

  /** Null when the server has left it out. */
  async pageOf(parent: InodeNumber, entryCount: number, server: number): Promise<Uint8Array | null> {
    let unsent = this.#unsent.get(server);
    if (unsent === undefined || unsent.parents.length === firstPagesMax || unsent.entryCount + entryCount > firstPagesEntriesMax) {
      const parents: InodeNumber[] = [];
      unsent = { parents, entryCount: 0, pages: Promise.resolve().then(() => this.#send(server, parents)) };
      this.#unsent.set(server, unsent);
    }
    unsent.parents.push(parent);
    unsent.entryCount += entryCount;
    return (await unsent.pages).get(parent) ?? null;
  }

  async #send(server: number, parents: readonly InodeNumber[]): Promise<Map<InodeNumber, Uint8Array>> {
    this.#unsent.delete(server);
    return decodeFirstPages((await this.#ask({ kind: "firstPages", parents })).body);
  }
}
