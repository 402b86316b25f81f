/**
 * Payloads of the log that another node has: for a serving node that got the entry without it.
 *
 * A majority of the voters has the payload of each committed entry, so a reachable node answers.
 */
import { CfsError } from "@cfs/core";
import type { NodeLink } from "./node-link.ts";

export interface RemotePayloadsParts {
  /** The other nodes, in the order in which they are asked. */
  readonly links: () => readonly Pick<NodeLink, "request" | "isOpen">[];
  readonly crc32c: (bytes: Uint8Array) => number;
}

/** About as long as the longest one. */
const costBytes = 1 << 20;

export class RemotePayloads {
  readonly #parts: RemotePayloadsParts;
  /** By group: the node that had the last payload. It is asked first. */
  readonly #lastLinks = new Map<number, unknown>();

  constructor(parts: RemotePayloadsParts) {
    this.#parts = parts;
  }

  /**
   * The bytes are the caller's. UNREACHABLE when a node that may have them does not answer,
   * NOT_FOUND when none has them.
   */
  async read(group: number, index: number, term: number): Promise<Uint8Array> {
    const last = this.#lastLinks.get(group);
    const links = this.#parts.links().toSorted((one, other) => Number(other === last) - Number(one === last));
    let failure: CfsError | null = null;
    for (const link of links.filter(({ isOpen }) => isOpen)) {
      try {
        return await link.request({ kind: "payload", group, index, term }, null, costBytes, ({ reply, payload }) => {
          this.#lastLinks.set(group, link);
          if (reply.kind === "bytes" && reply.crc === this.#parts.crc32c(payload)) return Uint8Array.from(payload);
          throw new CfsError("CORRUPT", `the payload of entry ${index} of group ${group} was changed on its way`);
        });
      } catch (reason) {
        const error = CfsError.from(reason);
        if (error.code !== "NOT_FOUND") failure ??= error;
      }
    }
    if (failure !== null) throw failure;
    const isCertain = links.every(({ isOpen }) => isOpen);
    throw new CfsError(isCertain ? "NOT_FOUND" : "UNREACHABLE", `no node that answers has the payload of entry ${index} of group ${group}`);
  }
}
