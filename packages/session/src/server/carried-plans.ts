/**
 * Adds the read plans of small files to the answers that bring their records
 * (docs/internals/direct-reads.md).
 *
 * Invariant: no answer waits between its records and their plans. A later answer could pass it with
 * a new lease, and the mount would take old records for true. So all that waits for a drive comes
 * before the request has its place in the order.
 */
import { CfsError, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { listDirectory, prefetchContent } from "@cfs/namespace";
import type { Inode, KvState } from "@cfs/namespace";
import { getsPlan, plannedFileBytesMax } from "@cfs/vfs";
import { encodePlannedFiles } from "../format/plan-format.ts";
import { decodeDirectoryReply, decodeDirentReply, decodeInodeReply, decodeNameReply } from "../format/reply-format.ts";
import { placeOf } from "../format/request-place.ts";
import type { Request } from "../format/session-format.ts";
import type { LinkRules } from "./link-rules.ts";
import type { FilePlanner, ShardLogs } from "./ports.ts";
import { findLog } from "./shard-logs.ts";

export interface CarriedPlansParts {
  readonly shards: Pick<ShardLogs<{ readonly state: KvState }>, "list">;
  readonly planner?: FilePlanner;
  readonly clock: Clock;
}

export interface PlannedLink {
  readonly rules: Pick<LinkRules, "allowed" | "isRestricted">;
  /** False under a rate limit, which could not count the reads with tickets. */
  readonly mayPlan: () => boolean;
}

/** A request that wants plans. In a snapshot only one for an inode gets them. */
interface Wish {
  readonly request: Request & { readonly kind: "inode" | "dirent" | "directory" };
  readonly cut: number | undefined;
}

/** This bounds the turn that makes the plans of one answer. */
const filesMax = 256;
/** A lookup does not wait longer for a slow drive. Its file then gets an empty plan. */
const checksumsMsMax = 200;

function wishOf(request: Request): Wish | null {
  if (request.kind !== "view") return "withPlans" in request ? { request, cut: undefined } : null;
  return request.request.kind === "inode" && request.request.withPlans === true ? { request: request.request, cut: request.cut } : null;
}

function inodesIn(body: Uint8Array, { request }: Wish): readonly (Inode | null | undefined)[] {
  if (request.kind === "inode") return [decodeInodeReply(body)];
  if (request.kind === "directory") return decodeDirectoryReply(body).entries.map(({ inode }) => inode);
  return [request.mayShare === true ? decodeNameReply(body).found?.inode : decodeDirentReply(body)?.inode];
}

export class CarriedPlans {
  readonly #parts: CarriedPlansParts;
  readonly #link: PlannedLink;

  constructor(parts: CarriedPlansParts, link: PlannedLink) {
    this.#parts = parts;
    this.#link = link;
  }

  /** Goes on with what the plans need, after `records`. Null when there is nothing to wait for. */
  load(request: Request, records: Promise<unknown> | null): Promise<unknown> | null {
    const wish = wishOf(request);
    const state = wish && this.#stateFor(wish);
    if (!wish || !state || !this.#link.mayPlan() || !(state.prefetcher.isCold || this.#link.rules.isRestricted)) return records;
    // The answer reports the error, or has no plans.
    return this.#load(wish, state, records).catch(() => undefined);
  }

  async #load(wish: Wish, state: KvState, records: Promise<unknown> | null): Promise<void> {
    const { planner, clock } = this.#parts;
    await records;
    const inos = (await this.#expected(wish, state)).filter((ino) => this.#stateOf(ino) === state);
    const load = async (ino: InodeNumber): Promise<unknown> =>
      prefetchContent(() => state, { ino, offsetBytes: 0, lengthBytes: plannedFileBytesMax }, { cut: wish.cut, withInline: false });
    await Promise.all(inos.map(load));
    if (!this.#link.rules.isRestricted) return;
    const loading = planner?.loadChecksums(this.#readable(inos, wish), wish.cut) ?? null;
    if (loading !== null) await waitAtMost(clock, checksumsMsMax, loading);
  }

  /** The files that the answer will probably show. */
  async #expected({ request }: Wish, state: KvState): Promise<InodeNumber[]> {
    if (request.kind === "inode") return [request.ino];
    const entries =
      request.kind === "dirent"
        ? [state.dirent(request.parent, request.name)]
        : await listDirectory(state, request.parent, request.cookie, Math.min(request.limit, filesMax));
    return entries.flatMap((entry) => (entry?.kind === "file" ? entry.ino : []));
  }

  /**
   * The payload for an answer with this body. Each small file has a plan there, if only an empty
   * one, so that the mount does not ask again.
   */
  payloadFor(request: Request, body: Uint8Array): Uint8Array | null {
    const wish = wishOf(request);
    const inos = wish === null ? [] : inodesIn(body, wish).flatMap((inode) => (inode && getsPlan(inode) ? inode.ino : []));
    if (wish === null || inos.length === 0) return null;
    // The mount has claimed only the shard of the request here. Another one may have moved.
    const state = this.#link.mayPlan() ? this.#stateFor(wish) : null;
    const own = state === null ? [] : inos.filter((ino) => this.#stateOf(ino) === state).slice(0, filesMax);
    const planned = this.#parts.planner?.planFiles(this.#readable(own, wish), this.#link.rules.isRestricted, wish.cut) ?? [];
    const piecesByIno = new Map(planned.map(({ ino, pieces }) => [ino, pieces]));
    return encodePlannedFiles(inos.map((ino) => ({ ino, pieces: piecesByIno.get(ino) ?? [] })));
  }

  /** A ticket takes the same rights as the bytes. */
  #readable(inos: readonly InodeNumber[], { cut }: Wish): InodeNumber[] {
    return inos.filter((ino) => {
      const request: Request = { kind: "read", ino, offsetBytes: 0, lengthBytes: 0 };
      return !(this.#link.rules.allowed(cut === undefined ? request : { kind: "view", cut, request }) instanceof CfsError);
    });
  }

  #stateFor({ request }: Wish): KvState | null {
    return this.#stateOf(placeOf(request) as InodeNumber);
  }

  #stateOf(ino: InodeNumber): KvState | null {
    return findLog(this.#parts.shards, ino)?.state ?? null;
  }
}
