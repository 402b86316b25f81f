/**
 * The coordinator's work for all origins: it adds up their figures, keeps them within their size
 * and the free space, and forgets one whose directory has been deleted.
 */
import type { OriginInfo } from "@cfs/api";
import { rootInode, shownName } from "@cfs/core";
import { RosterTurns, sumOf, ViewTree } from "@cfs/engine";
import type { CallsOf } from "@cfs/engine";
import { live } from "@cfs/namespace";
import { fillShareMin } from "./fills.ts";
import type { NodeCalls, NodeReport } from "./node-calls.ts";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";
import { encodeSettings } from "./settings.ts";
import type { OriginSetting } from "./settings.ts";

export type OriginReport = NodeReport & { readonly setting: OriginSetting };

/** Of the usable space. Origins give bytes back until so much is free for other files. */
const freeShareMin = 2 * fillShareMin;
/**
 * The same while a writer waits. Each round of evictions takes `freeingMs`, so it must be large.
 */
const awaitedShare = 0.4;
/** The drives show evicted bytes as free within this time. */
const freeingMs = 20_000;
const reviewMs = 10_000;

export class OriginKeeper {
  /** Changes of the settings. */
  readonly turns: RosterTurns;
  /** As of the last step. */
  reports: readonly OriginReport[] = [];
  readonly #node: OriginNode;
  readonly #callsOf: CallsOf<NodeCalls>;
  #evictions: { readonly timeMs: number; readonly bytes: number }[] = [];
  #reviewMs = 0;
  /** As of the last review. */
  #paths = new Map<number, string>();

  constructor(node: OriginNode, callsOf: CallsOf<NodeCalls>) {
    this.#node = node;
    this.#callsOf = callsOf;
    this.turns = new RosterTurns(node.parts.engine.shards);
  }

  /** Inside a turn. Null removes the origin. */
  async store(id: number, setting: OriginSetting | null): Promise<void> {
    const others = this.#node.settings.filter((one) => one.id !== id);
    await changeOriginIn(this.turns.shards, 0, {
      kind: "settings",
      settings: encodeSettings(setting === null ? others : [...others, setting]),
    });
  }

  /** Inside a turn, when the origin has no file any more. */
  async forget(id: number): Promise<void> {
    while (((await this.gather()).find(({ setting }) => setting.id === id)?.sums.queuedBytes ?? 0) > 0 && !this.#node.isClosed) {
      const before = this.#queuedBytes(id);
      await this.#callsOf.everywhere((calls) => calls.originEvictShare(id, 1));
      await this.gather();
      // A damaged sum must not keep the origin for ever.
      if (this.#queuedBytes(id) >= before) break;
    }
    await this.#callsOf.everywhere((calls) => calls.originPurge(id));
    await this.store(id, null);
    await this.gather();
  }

  #queuedBytes(id: number): number {
    return this.reports.find(({ setting }) => setting.id === id)?.sums.queuedBytes ?? 0;
  }

  async gather(): Promise<readonly OriginReport[]> {
    const { settings } = this.#node;
    const ids = settings.map(({ id }) => id);
    const nodes = await this.#callsOf.everywhere(async (calls, node) => ({ node, reports: await calls.originReports(ids) }));
    return (this.reports = settings.map((setting, at) => {
      const own = nodes.map(({ node, reports }) => ({ node, ...(reports[at] as NodeReport) }));
      const failing = own.find(({ problem }) => problem !== "");
      const problem = failing === undefined ? "" : nodes.length === 1 ? failing.problem : `server ${failing.node}: ${failing.problem}`;
      return {
        setting,
        sums: sumOf(own.map(({ sums }) => sums)),
        problem,
        awaitedBytes: Math.max(...own.map(({ awaitedBytes }) => awaitedBytes)),
      };
    }));
  }

  /** With the path that it has now: a directory above it may have been renamed. */
  async infoOf(report: OriginReport): Promise<OriginInfo> {
    const path = await new ViewTree(this.#node.parts.engine.views, live, rootInode).pathOfDirectory(report.setting.root);
    return { ...infoOf(report), ...(path !== null && { path: shownName(path) }) };
  }

  /** For metrics and warnings, which cannot wait. */
  get lastInfos(): readonly OriginInfo[] {
    return this.reports.map((report) => ({
      ...infoOf(report),
      path: this.#paths.get(report.setting.id) ?? shownName(report.setting.path),
    }));
  }

  async step(): Promise<void | "done"> {
    const { engine, clock } = this.#node.parts;
    if (!engine.shards.team.isCoordinator || this.#node.settings.length === 0) {
      this.reports = [];
      return "done";
    }
    await this.#evict(await this.gather());
    if (clock.monotonicMs() < this.#reviewMs) return;
    this.#reviewMs = clock.monotonicMs() + reviewMs;
    const paths = new Map<number, string>();
    for (const report of this.reports) paths.set(report.setting.id, (await this.infoOf(report)).path);
    this.#paths = paths;
    for (const { id, root } of this.#node.settings) {
      const isGone = async (): Promise<boolean> => (await this.#callsOf.ofInode(root).originMark(root))?.id !== id;
      // An `add` that is under way has its setting before its mark.
      if (await isGone()) await this.turns.run(async () => ((await isGone()) ? this.forget(id) : undefined));
    }
  }

  async #evict(reports: readonly OriginReport[]): Promise<void> {
    const { engine, clock } = this.#node.parts;
    const timeMs = clock.monotonicMs();
    this.#evictions = this.#evictions.filter((one) => timeMs - one.timeMs < freeingMs);
    const freeBytes = this.#evictions.reduce((sum, { bytes }) => sum + bytes, engine.capacity.availableBytes);
    const allBytes = reports.reduce((sum, { sums }) => sum + sums.cachedBytes, 0);
    const awaitedBytes = Math.max(0, ...reports.map((report) => report.awaitedBytes));
    const wantedBytes = awaitedBytes + (awaitedBytes > 0 ? awaitedShare : freeShareMin) * engine.capacity.report.emptyBytes;
    const ofSpace = (wantedBytes - freeBytes) / Math.max(1, allBytes);
    for (const { setting, sums } of reports.filter((one) => one.sums.queuedBytes > 0)) {
      const ofSize = setting.sizeBytes === 0 ? 0 : 1 - setting.sizeBytes / Math.max(1, sums.cachedBytes);
      const share = Math.min(1, Math.max(0, ofSpace, ofSize));
      if (share === 0 && sums.queuedBytes <= 2 * sums.cachedBytes) continue;
      const dropped = await this.#callsOf.everywhere((calls) => calls.originEvictShare(setting.id, share));
      this.#evictions.push({ timeMs, bytes: dropped.reduce((sum, bytes) => sum + bytes, 0) });
    }
  }
}

function infoOf({ setting, sums, problem }: OriginReport): OriginInfo {
  const { id: _id, root: _root, path, writer, ...options } = setting;
  const { queuedBytes: _queued, recordCount: _records, doubtCount: _doubts, serial: _serial, voidSerial: _void, ...shown } = sums;
  const { sizeBytes: listedBytes, ...figures } = shown;
  return { path: shownName(path), ...options, hasWriteBack: writer !== undefined, ...figures, listedBytes, skippedKeys: [], problem };
}
