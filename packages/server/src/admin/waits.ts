/**
 * Which mount waits for which other one, on all nodes of an epoch. Every node that serves answers,
 * and the coordinator asks when somebody wants a report.
 *
 * Invariant: a report comes within about two seconds, and one search for paths runs at a time.
 */
import type { AdminService, Wait } from "@cfs/api";
import { shardKeyCount, shownInode, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber, Logger } from "@cfs/core";
import type { Called, PathSearch, Shards } from "@cfs/engine";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { Sharing, SharingWait } from "@cfs/session/server";
import type { NodeDetails } from "./details.ts";
import { KeptPaths } from "./kept-paths.ts";

export interface WaitsParts {
  readonly paths: PathSearch;
  readonly shards: Shards;
  readonly sharing: Pick<Sharing, "waits">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface WaitsCalls {
  waits(): readonly SharingWait[];
}

/** Shorter waits are the ordinary turns of mounts that share something. */
const waitedMsMin = 250;
/** A report has the longest ones. */
const waitsMax = 100;
const holdersMax = 8;
/** For the answers of the nodes. */
const patienceMs = 1_000;

function longest(waits: readonly SharingWait[]): SharingWait[] {
  return waits
    .filter(({ waitedMs }) => waitedMs >= waitedMsMin)
    .toSorted((one, other) => other.waitedMs - one.waitedMs)
    .slice(0, waitsMax)
    .map((wait) => ({ ...wait, holders: wait.holders.slice(0, holdersMax), waitedMs: Math.floor(wait.waitedMs) }));
}

export class Waits {
  readonly #parts: WaitsParts;
  readonly #callsOf: (node: number) => Called<WaitsCalls>;
  readonly #paths: KeptPaths;

  constructor(parts: WaitsParts) {
    this.#parts = parts;
    this.#paths = new KeptPaths(parts);
    // A node of an older release never answers it.
    this.#callsOf = parts.shards.team.offer<WaitsCalls>(
      { waits: () => longest(parts.sharing.waits(parts.clock.monotonicMs(), waitsMax)) },
      ["waits"],
    );
  }

  /** The longest first. It has all paths, so `withVisibleWaits` must filter it. */
  async report(): Promise<readonly Wait[]> {
    const { shards, clock } = this.#parts;
    const all: SharingWait[] = [];
    const ask = async (node: number): Promise<unknown> => all.push(...(await this.#callsOf(node).waits()));
    await waitAtMost(clock, patienceMs, Promise.allSettled(shards.team.present.map(ask)));
    const waits = longest(all);
    await this.#paths.find(waits.map(({ key }) => key));
    return waits.map(({ key, ...wait }) => {
      const { path = "", isPublic = false } = this.#paths.of(key) ?? {};
      return { ...wait, inode: key < shardKeyCount ? 0 : shownInode(key as InodeNumber), path, isPathPublic: isPublic };
    });
  }
}

/**
 * A machine without the grant `root` learns only paths that every user may see. The node that was
 * asked applies this, because the coordinator does not know who is behind a call that is passed on.
 */
export function withVisibleWaits<Calls extends Pick<Handlers<AdminService>, "status" | "clientList">>(calls: Calls): Calls {
  const visible =
    <Request, Reply extends { readonly waits: readonly Wait[]; readonly details?: object | null }>(
      call: (request: Request, context: CallContext) => Promise<Reply>,
    ) =>
    async (request: Request, context: CallContext): Promise<Reply> => {
      const reply = await call(request, context);
      const { identity } = context;
      if (identity === null || identity.role === "node" || identity.grants.includes("root")) return reply;
      const { dark }: Partial<NodeDetails> = reply.details ?? {};
      const details = dark && { ...reply.details, dark: { ...dark, paths: dark.paths.filter(({ isPublic }) => isPublic) } };
      return {
        ...reply,
        ...(details && { details }),
        waits: reply.waits.map((wait) => (wait.isPathPublic ? wait : { ...wait, path: "" })),
      };
    };
  return { ...calls, status: visible(calls.status), clientList: visible(calls.clientList) };
}
