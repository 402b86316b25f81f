/**
 * Who causes load, on the coordinator. While somebody watches, it asks each mount every second what
 * its programs have done. For mounts of an older release it asks the servers.
 *
 * Invariant: ten seconds after the last call, nothing is asked and nothing is kept.
 */
import type { Load, MountTraffic, TopReply, TopRequest } from "@cfs/api";
import { noLoad, pause, Periodic, waitAtMost } from "@cfs/core";
import type { Clock, LoadCounts, LoadReport, Logger } from "@cfs/core";
import type { WatchedMount } from "@cfs/session/server";
import type { KeptPaths } from "../admin/kept-paths.ts";
import { gatewayNamed } from "../fleet/front-ends.ts";
import { loadOf, LoadSums, weighing } from "./load-sums.ts";
import type { MountReports } from "./load-sums.ts";

export interface LoadWatchParts {
  /** Those that are connected. */
  readonly mounts: () => readonly WatchedMount[];
  /** The nodes that serve. */
  readonly nodes: readonly number[];
  readonly fetch: (node: number) => Promise<readonly MountTraffic[]>;
  readonly paths: Pick<KeptPaths, "find" | "of">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Interest {
  /** Null while nobody watches. */
  beganMs: number | null;
  wantedMs: number;
}

const roundMs = 1_000;
const watchedMs = 10_000;
const windowMsDefault = 2_000;
const countDefault = 20;
const reportsMax = 10;
/** A mount that has not answered for so long has no known load. */
const staleMs = 5_000;
/** The first reports of a window need a moment to arrive. */
const graceMs = 200;

export class LoadWatch {
  readonly #parts: LoadWatchParts;
  readonly #rounds: Periodic;
  /** By client, the oldest first. */
  readonly #reports = new Map<string, { readonly atMs: number; readonly list: readonly LoadReport[] }>();
  /** By node: the sums of its connections in the last round. */
  readonly #sent = new Map<number, ReadonlyMap<string, LoadCounts>>();
  #sentMs = 0;
  readonly #all: Interest = { beganMs: null, wantedMs: 0 };
  /** In `#chosenIds` only. Mounts that nobody watches do not count. */
  readonly #some: Interest = { beganMs: null, wantedMs: 0 };
  #chosenIds: ReadonlySet<string> = new Set();

  constructor(parts: LoadWatchParts) {
    this.#parts = parts;
    this.#rounds = new Periodic(parts, { intervalMs: roundMs, failure: "asking the mounts for their load failed" }, () => this.#round());
  }

  async top({ windowMs: wantedMs, countMax, order, isPoll = false }: TopRequest): Promise<TopReply> {
    const { paths, mounts } = this.#parts;
    const weigh = weighing(order);
    const windowMs = Math.max(1, Math.round((wantedMs || windowMsDefault) / roundMs)) * roundMs;
    const isReady = await this.#watch(this.#all, windowMs, isPoll);
    const sums = new LoadSums(isReady ? this.#reported(windowMs) : [], weigh, countMax || countDefault);
    const gatewayCount = isReady ? mounts().filter(({ load, mountpoint }) => load.front?.gateway ?? gatewayNamed(mountpoint)).length : 0;
    await paths.find(sums.inodes);
    return { windowMs: isReady ? windowMs : 0, gatewayCount, ...sums.lists((ino) => paths.of(ino)?.path ?? "") };
  }

  /** By client. It lacks those whose load is not known yet. */
  async loadsOf(clientIds: ReadonlySet<string>, isPoll: boolean): Promise<ReadonlyMap<string, Load>> {
    this.#chosenIds = clientIds;
    if (clientIds.size > 0) await this.#watch(this.#some, windowMsDefault, isPoll);
    const known = this.#reported(windowMsDefault).filter(({ clientId, reports }) => clientIds.has(clientId) && reports.length > 0);
    return new Map(known.map((mount) => [mount.clientId, loadOf(mount)]));
  }

  /** Resolves with whether a whole window is measured. Only a poll does not wait for that. */
  async #watch(interest: Interest, windowMs: number, isPoll: boolean): Promise<boolean> {
    const { clock } = this.#parts;
    const nowMs = clock.monotonicMs();
    interest.beganMs ??= nowMs;
    const leftMs = Math.max(0, interest.beganMs + windowMs + graceMs - nowMs);
    interest.wantedMs = Math.max(interest.wantedMs, nowMs + leftMs);
    this.#rounds.start(0);
    if (isPoll) return leftMs === 0;
    await pause(clock, leftMs);
    return true;
  }

  #reported(windowMs: number): MountReports[] {
    const { clock, mounts } = this.#parts;
    return mounts().map(({ clientId, host, mountpoint, load }) => {
      const { atMs = 0, list = [] } = this.#reports.get(clientId) ?? {};
      const reports = clock.monotonicMs() - atMs > staleMs ? [] : list.slice(-windowMs / roundMs);
      return { clientId, host, mountpoint, isDetailed: load.isDetailed, reports };
    });
  }

  /** Null when nobody watches any more. */
  #watched(): readonly WatchedMount[] | null {
    const { clock, mounts } = this.#parts;
    for (const interest of [this.#all, this.#some]) if (clock.monotonicMs() > interest.wantedMs + watchedMs) interest.beganMs = null;
    if (this.#all.beganMs !== null) return mounts();
    return this.#some.beganMs === null ? null : mounts().filter(({ clientId }) => this.#chosenIds.has(clientId));
  }

  async #round(): Promise<void | "done"> {
    const mounts = this.#watched();
    const present = new Set<string>(mounts?.map(({ clientId }) => clientId));
    for (const clientId of this.#reports.keys()) if (!present.has(clientId)) this.#reports.delete(clientId);
    const old = mounts?.filter(({ load }) => !load.isDetailed) ?? [];
    if (old.length === 0) this.#sent.clear();
    if (mounts === null) return "done";
    for (const { clientId, load } of mounts) load.ask((report) => this.#take(clientId, report));
    if (old.length > 0) await this.#askServers(old);
  }

  #take(clientId: string, report: LoadReport): void {
    // The first answer of a mount only says that it counts from now on.
    if (report.elapsedMs === 0) return;
    const list = [...(this.#reports.get(clientId)?.list ?? []), report].slice(-reportsMax);
    this.#reports.set(clientId, { atMs: this.#parts.clock.monotonicMs(), list });
  }

  async #askServers(mounts: readonly WatchedMount[]): Promise<void> {
    const { nodes, fetch, clock } = this.#parts;
    const before = new Map(this.#sent);
    const ask = async (node: number): Promise<unknown> =>
      this.#sent.set(node, new Map((await fetch(node)).map((one) => [one.clientId, one])));
    await waitAtMost(clock, roundMs, Promise.allSettled(nodes.map(ask)));
    const elapsedMs = before.size === 0 ? 0 : clock.monotonicMs() - this.#sentMs;
    this.#sentMs = clock.monotonicMs();
    for (const { clientId } of mounts) {
      const grown = (name: keyof LoadCounts): number =>
        // The sums begin again with each connection.
        [...before].reduce(
          (sum, [node, old]) => sum + Math.max(0, (this.#sent.get(node)?.get(clientId)?.[name] ?? 0) - (old.get(clientId)?.[name] ?? 0)),
          0,
        );
      const total = { operations: grown("operations"), readBytes: grown("readBytes"), writtenBytes: grown("writtenBytes") };
      this.#take(clientId, { ...noLoad, elapsedMs, total });
    }
  }

  close(): Promise<void> {
    return this.#rounds.close();
  }
}
