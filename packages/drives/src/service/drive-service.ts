/**
 * The service "Drives" of a node: lends its drives and the payloads of its log to the nodes that
 * serve.
 *
 * Invariants: only nodes of the latest epoch are served, which is the term here; the drives know
 * terms too, so that this holds after a restart. Requests of one connection run side by side,
 * within a budget of bytes; past it the connection is paused. What was received wrong is not
 * stored. A link by shard has no epoch: the drives judge each of its changes.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import type { Connection } from "@cfs/rpc";
import { termByShard } from "@cfs/storage";
import type { BufferPool, NodeContainers } from "@cfs/storage";
import type { NodeSpace } from "../space/node-space.ts";
import { DriveServiceLink } from "./drive-service-link.ts";
import type { Checksum } from "./drives-format.ts";
import type { FragmentInbox } from "./fragment-inbox.ts";

export interface DriveServiceParts {
  readonly clusterId: string;
  readonly containers: Pick<NodeContainers, "get" | "driveIds">;
  readonly space: Pick<NodeSpace, "measure">;
  readonly inbox: Pick<FragmentInbox, "store">;
  /** Of the log; NOT_FOUND when this node does not have it. */
  readonly readPayload: (group: number, index: number, term: number) => Promise<Uint8Array>;
  readonly pool: BufferPool;
  /** Takes back the memory of a received payload. */
  readonly release: (payload: Uint8Array) => void;
  readonly crc32c: Checksum;
  readonly logger: Logger;
  /** Hears of a drive that did not store what it should. */
  readonly onDriveFailed: (driveId: string, error: CfsError) => void;
}

export class DriveService {
  readonly #parts: DriveServiceParts;
  readonly #links: Set<DriveServiceLink> = new Set();
  /** The latest that was heard of. */
  #term = 0;

  constructor(parts: DriveServiceParts) {
    this.#parts = parts;
  }

  accept(connection: Connection): void {
    const link: DriveServiceLink = new DriveServiceLink(this.#parts, connection, {
      beginTerm: (term) => this.#beginTerm(term),
      onEnded: () => this.#links.delete(link),
    });
    this.#links.add(link);
  }

  /** Resolves when no drive works for an earlier serving node any more. */
  async #beginTerm(term: number): Promise<void> {
    if (term < this.#term) throw staleTerm(term, this.#term);
    this.#term = term;
    for (const link of this.#links)
      if (link.term !== null && link.term !== termByShard && link.term < term) link.drop(staleTerm(link.term, term));
    const { containers, onDriveFailed } = this.#parts;
    await Promise.all(
      containers.driveIds.map(async (driveId) => {
        try {
          await containers.get(driveId)?.beginTerm(term);
        } catch (reason) {
          const error = CfsError.from(reason);
          if (error.code === "STALE_HANDLE") throw error;
          onDriveFailed(driveId, error);
        }
      }),
    );
  }

  async close(): Promise<void> {
    await Promise.all([...this.#links].map((link) => link.close()));
  }
}

function staleTerm(term: number, latest: number): CfsError {
  return new CfsError("STALE_HANDLE", `term ${term} has ended: this node works for the serving node of term ${latest}`);
}
