/**
 * Keeps the replicator running while this node coordinates and the cluster has a pair
 * (docs/adr/0059-link-between-sites.md).
 *
 * Invariant: only one replicator changes the cluster. The session of the one before is ended first,
 * and a replicator whose node does not coordinate gets no snapshot and no orders.
 */
import type { Reason, SiteInfo } from "@cfs/api";
import { BackOff, callOn, CfsError, pause, Serial, waitAtMost, withinMemory } from "@cfs/core";
import type { Address, ClientId, Clock, Logger, WaitingWork } from "@cfs/core";
import { Child } from "@cfs/core/child";
import type { ChildProgram } from "@cfs/core/child";
import { isPassing } from "@cfs/engine";
import type { Replicas } from "@cfs/engine";
import { addressOf } from "@cfs/rpc";
import { protocolVersion, replicatorProgram } from "@cfs/sites/protocol";
import type { HostCalls, Orders, ReplicatorCalls, Report, SiteConflict } from "@cfs/sites/protocol";
import { nameOf } from "../admin/snapshot-calls.ts";
import { Notices } from "../feed/notices.ts";
import type { NodeTrust } from "../trust/node-trust.ts";
import type { PairBook } from "./pair-book.ts";
import { conflictInfo, firstReport, siteInfo, siteReasons } from "./site-info.ts";

export interface SiteHostParts {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly drives: { readonly clusterId: string };
  readonly replicas: Pick<Replicas, "leader" | "self" | "map" | "voters">;
  readonly trust: () => NodeTrust | null;
  readonly record: (event: Pick<Reason, "level" | "subject" | "text"> & { readonly kind: string }) => void;
}

/** A new epoch usually has the same coordinator. The replicator waits so long for it. */
const epochWaitMs = 30_000;
const epochLookMs = 100;
/** A run of this length was a good one. */
const goodRunMs = 60_000;
/** A flood of conflicts must not push all else out of the history. */
const conflictEventMs = 10_000;
const closeWaitMs = 1_000;

const replicator: ChildProgram = {
  url: replicatorProgram,
  argument: String(protocolVersion),
  // With a small heap, each few MiB of buffers would cost a full collection.
  heapFlags: ["--initial-old-space-size=128", `--max-old-space-size=${Math.floor(withinMemory(2 ** 32, 1 / 2) / 2 ** 20)}`],
  passedVariables: /^GLIBC_TUNABLES$/,
  errorOf: ({ why }) =>
    new CfsError("IO", `the replicator has ended: ${why.split("\n")[0]}`, { details: { next: "see: cfs admin site status" } }),
};

export class SiteHost {
  readonly notices: Notices = new Notices();
  readonly #parts: SiteHostParts;
  readonly #pauses = new BackOff(250, 60_000);
  readonly #turns = new Serial();
  #own: { readonly listen: Address; readonly address: string } | null = null;
  #book: PairBook | null = null;
  #process: Child<ReplicatorCalls> | null = null;
  #session = "";
  #reports: ReadonlyMap<string, Report> = new Map();
  #failure = "";
  #userCount = 0;
  #conflictToldMs = -Infinity;
  #cancelRestart = (): void => undefined;

  constructor(parts: SiteHostParts) {
    this.#parts = parts;
  }

  /** The server listens, so the replicator can connect. */
  start(listen: Address, address: string): void {
    this.#own = { listen, address };
    this.#review();
  }

  /** This node coordinates, until the result is called. */
  attach(book: PairBook): () => void {
    this.#book = book;
    if (book.all.some(({ session }) => session !== "" && session !== this.#session)) this.#process?.kill("another server has had one");
    this.#review();
    return () => void (this.#book === book && (this.#book = null));
  }

  get pid(): number {
    return this.#process?.pid ?? 0;
  }

  get list(): SiteInfo[] {
    // The replicator may wait in that shard, and reports nothing then.
    const [dark] = this.#book?.engine.shards.team.dark ?? [];
    const problem = dark === undefined ? this.#failure : `shard ${dark} lacks a majority; start the servers that are down`;
    const failed = problem === "" ? {} : ({ state: "stuck", problem } as const);
    return (this.#book?.all ?? []).map((pair) => siteInfo(pair, { ...(this.#reports.get(pair.id) ?? firstReport), ...failed }));
  }

  /** A replicator that has failed has a warning of its own. */
  get waiting(): WaitingWork[] {
    if (this.#failure !== "" || this.#book?.engine.shards.team.isWhole !== true) return [];
    return this.#book.all.flatMap(({ id, path }) => {
      const work = this.#reports.get(id)?.work;
      return work === undefined ? [] : { id: `${id} ${work.progress}`, cause: `${path}: ${work.cause || "its round does not go on"}` };
    });
  }

  get reasons(): Reason[] {
    return this.list.flatMap(siteReasons);
  }

  /** Starts the replicator for this work, if it does not run. */
  async use<Result>(work: (calls: ReplicatorCalls) => Promise<Result>): Promise<Result> {
    this.#userCount++;
    try {
      await this.#turns.run(() => this.#settle());
      if (this.#process === null) throw new CfsError("AGAIN", "this server does not coordinate");
      return await work(this.#process.calls);
    } finally {
      this.#userCount--;
      if (this.#book?.all.length === 0) this.#review();
    }
  }

  /** Lets the replicator follow the book. One that cannot does so at its next start. */
  async follow(timeoutMs: number, how: "follow" | "refresh" = "follow"): Promise<void> {
    await waitAtMost(this.#parts.clock, timeoutMs, Promise.allSettled([this.#process?.calls[how]()]));
  }

  #review(): void {
    this.#turns.run(() => this.#settle()).catch((reason: unknown) => this.#failed(CfsError.from(reason).text));
  }

  get #isWanted(): boolean {
    return this.#own !== null && this.#userCount + (this.#book?.all.length ?? 0) > 0;
  }

  async #settle(): Promise<void> {
    if (this.#book === null || (this.#isWanted && this.#process !== null)) return;
    await this.#stop();
    if (!this.#isWanted) return;
    const { clock, logger } = this.#parts;
    const startedMs = clock.monotonicMs();
    const started: Child<ReplicatorCalls> = new Child({ clock, answer: (name, args) => this.#answer(started, name, args) }, replicator);
    this.#process = started;
    logger.info("the replicator has started", { pid: started.pid });
    started.ended.then(({ why }) => {
      if (this.#process !== started) return;
      this.#process = null;
      if (clock.monotonicMs() - startedMs >= goodRunMs) this.#pauses.reset();
      if (this.#book === null) this.#reports = new Map();
      else this.#failed(why);
    }, CfsError.from);
  }

  /** Mounts would wait for a session whose process is gone. */
  async #stop(): Promise<void> {
    const [running, book] = [this.#process, this.#book];
    this.#process = null;
    this.#cancelRestart();
    running?.kill("its server has stopped it");
    await running?.ended;
    const sessions = new Set([this.#session, ...(book?.all ?? []).map(({ session }) => session)]);
    this.#session = "";
    for (const session of sessions)
      if (session !== "") await book?.engine.sessions.evict(session as ClientId, "its process has ended", { isNews: false });
  }

  #failed(reason: string): void {
    const pauseMs = this.#pauses.next();
    this.#failure = `the replicator has failed, and starts again: ${reason.split("\n")[0]}`;
    this.#parts.logger.warn("the replicator has failed, and starts again", { reason, pauseMs });
    this.#cancelRestart = this.#parts.clock.after(pauseMs, () => this.#review());
  }

  /** A long round outlasts epochs, because each call is repeated in the next one. */
  async #answer(asker: Child<ReplicatorCalls>, name: string, args: readonly unknown[]): Promise<unknown> {
    const { clock, replicas } = this.#parts;
    for (const untilMs = clock.monotonicMs() + epochWaitMs; this.#process === asker; await pause(clock, epochLookMs)) {
      const [book, own, isLate] = [this.#book, this.#own, clock.monotonicMs() > untilMs];
      if (book === null && (isLate || ![0, replicas.self].includes(replicas.leader))) break;
      try {
        if (book !== null && own !== null) return await callOn(this.#callsOn(book, own), name, args);
      } catch (reason) {
        if (!isPassing(reason) || isLate) throw reason;
      }
    }
    asker.kill("its server does not coordinate any more");
    throw new CfsError("AGAIN", "this server does not coordinate");
  }

  #callsOn(book: PairBook, own: { readonly listen: Address; readonly address: string }): HostCalls {
    const { snapshots, diffs, keep, trash } = book.engine;
    return {
      ...diffs.history,
      orders: async () => ({ ...this.#cluster(own.address), listen: own.listen, pairs: book.all }),
      connected: async (session) => void (this.#session = session),
      report: async (reports) => void ([this.#reports, this.#failure] = [reports, ""]),
      log: async (level, message, fields) => this.#parts.logger[level](message, { part: "replicator", ...fields }),
      add: (pair) => book.add(pair),
      change: async (id, change) => {
        await book.change(id, change);
        if (change.peerClusterId !== undefined) await this.#noteJoin(book.withId(id)?.path ?? "", change.peerClusterId);
      },
      conflicts: async (id, conflicts, isNew) => this.#noteConflicts(book, id, conflicts, isNew),
      hasRetentionDefault: async () => keep.directories.settings.defaults.length > 0,
      openAmong: (inos) => keep.leases.during(inos, async (open) => [...open]),
      shrinkTrash: (bytes) => trash.shrink(bytes),
      successor: (id) => book.successor(id),
      snapshotCreate: (id, name) => book.snapshot(id, name),
      snapshotList: () => snapshots.list(),
      snapshotRemove: (name) => snapshots.remove(nameOf(name)),
    };
  }

  #cluster(ownAddress: string): Omit<Orders, "listen" | "pairs"> {
    const { drives, replicas, trust } = this.#parts;
    const voters = (replicas.map?.nodes ?? []).filter(({ number, address }) => replicas.voters.includes(number) && address !== "");
    const hosts = new Set([ownAddress, ...voters.map(({ address }) => address)].map((address) => addressOf(address).host));
    const secrets = trust()?.cluster.secrets ?? null;
    const credentials = secrets && { key: secrets.key, certificate: secrets.certificate, authorities: secrets.authorities };
    return { clusterId: drives.clusterId, hosts: [...hosts].sort(), credentials };
  }

  async #noteJoin(path: string, clusterId: string): Promise<void> {
    const who = `the cluster ${clusterId.slice(0, 8)}`;
    this.#parts.record({ kind: "action", level: "note", subject: path, text: `${who} has become the other site of ${path}` });
    await this.#parts.trust()?.audit.write({ who, did: "use site token", object: path, result: "ok" });
  }

  #noteConflicts(book: PairBook, id: string, conflicts: readonly SiteConflict[], isNew: boolean): void {
    const [{ clock, record }, pair] = [this.#parts, book.withId(id)];
    if (pair === undefined) return;
    for (const conflict of conflicts) {
      const notice = { ...conflictInfo(pair, conflict), kind: "conflict", conflict: conflict.kind };
      this.notices.add(notice);
      if (!isNew || clock.monotonicMs() < this.#conflictToldMs + conflictEventMs) continue;
      this.#conflictToldMs = clock.monotonicMs();
      const text = `the sites conflict over ${notice.path}, and ${notice.winner === "mine" ? "this" : "the other"} one has won`;
      record({ kind: "conflict", level: "warning", subject: notice.id, text });
    }
  }

  async close(): Promise<void> {
    this.#own = null;
    // Without a majority its session cannot end. The next coordinator does that.
    await waitAtMost(this.#parts.clock, closeWaitMs, this.#stop());
  }
}
