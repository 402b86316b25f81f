/**
 * One site of a shared directory (docs/internals/sites.md). The sites take turns: one makes a round
 * from a snapshot, the other merges it into its live tree, and then makes the next round.
 *
 * Invariant: the other site hears only of a cursor that is durable.
 */
import { BackOff, CfsError, pause, Serial, waitAtMost, wallMs } from "@cfs/core";
import { counterpart, roleAdvice } from "../pair.ts";
import { ConflictFolder } from "./conflict-folder.ts";
import { nullOn } from "./contents.ts";
import { Decisions } from "./decisions.ts";
import { isNearlyFull } from "./free-space.ts";
import { idMapOf } from "./id-map.ts";
import { holdsData, localChanges, weighChanges } from "./local-changes.ts";
import { failureOf, replyShapes, requestShape } from "./message-format.ts";
import type { Failure, Hello, Offer, Request, Result } from "./message-format.ts";
import { OpenFiles } from "./open-files.ts";
import { mustGoOn, Peer } from "./peer.ts";
import { messageBytesMax } from "./ports.ts";
import type { ReplicaPorts, ReplicaSettings, ReplicaStatus, SiteConflict, SiteReplica, Verification } from "./ports.ts";
import { RoundBuilder } from "./round-builder.ts";
import { RoundMerge } from "./round-merge.ts";
import { standardRules } from "./rules.ts";
import type { ReplicaRules } from "./rules.ts";
import { decode, encode, malformed } from "./shape-format.ts";
import { conflictsFolder, SharedTree } from "./shared-tree.ts";
import { baseOf } from "./site.ts";
import type { Site } from "./site.ts";
import { Source } from "./source.ts";
import { ownFolder, pageCountOf, Store } from "./store.ts";
import { Successor } from "./successor.ts";
import { Verifier } from "./verify.ts";

/** The longest wait before another try, in intervals. */
const patience = 10;
/** Between two questions about open files, in intervals. Each one takes leases from programs. */
const releaseEvery = 5;

function errorOf(failure: Failure | null = null): CfsError | null {
  return failure && CfsError.fromErrno(failure.errno, failure.text);
}

export class Replica implements SiteReplica {
  #parts: Omit<Site, "store" | "conflicts" | "decisions" | "openFiles">;
  readonly #successor = new Successor();
  readonly #peer: Peer;
  readonly #steps = new Serial();
  readonly #resolutions = new Serial();
  #opening: Promise<Site> | null = null;
  /** The last one that was opened. */
  #site: Site | null = null;
  #source: Source | null = null;
  #heard: Hello | null = null;
  #error: CfsError | null = null;
  #snapshot: string | null = null;
  /** Local changes that no round has yet. */
  #waiting: { readonly sinceMs: number; bytes: number; weighAtMs: number } | null = null;
  /** When the changes of the round under way began to wait. */
  #behindMs: number | null;
  #isScanning = false;
  #hasNews = true;
  #roundAtMs = 0;
  #releaseAtMs = 0;
  /** Its drafts from before a kill or an error are gone. */
  #tidied: Site | null = null;
  #wake: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(ports: ReplicaPorts, settings: ReplicaSettings, rules: ReplicaRules = standardRules) {
    const counts = { receivedBytes: 0, sentBytes: 0, doneBytes: 0 };
    this.#parts = { ports, settings, rules, ids: idMapOf(settings), counts };
    this.#peer = new Peer(ports);
    this.#behindMs = this.#nowMs;
  }

  get #nowMs(): number {
    return this.#parts.ports.clock.monotonicMs();
  }

  #open(): Promise<Site> {
    const { ports, settings, rules } = this.#parts;
    const open = async (): Promise<Site> => {
      const store = await Store.open(ports.vfs.liveTree, settings, rules);
      const { scrap } = store;
      const conflicts = new ConflictFolder(ports, settings, await ownFolder(ports.vfs.liveTree, conflictsFolder, settings.id), scrap);
      const decided = await ownFolder(ports.vfs.liveTree, conflictsFolder, `${settings.id}.decided`);
      const decisions = new Decisions({ ports, settings, conflicts, scrap, turns: this.#resolutions }, decided);
      await conflicts.recount();
      await store.sync();
      this.#snapshot = (await ports.snapshots.list()).find(({ cut }) => cut === store.cursor.complete)?.name ?? null;
      return (this.#site = { ...this.#parts, store, conflicts, decisions, openFiles: new OpenFiles(ports, store) });
    };
    return (this.#opening ??= open().catch((reason: unknown) => {
      this.#opening = null;
      throw reason;
    }));
  }

  #sourceOf(site: Site): Source | null {
    if (this.#source?.site === site && this.#source.base.cut === site.store.cursor.base) return this.#source;
    const base = baseOf(site);
    return (this.#source = base && new Source(site, base));
  }

  async run(signal: AbortSignal): Promise<void> {
    const { ports, settings } = this.#parts;
    const backOff = new BackOff(settings.intervalMs, patience * settings.intervalMs);
    const wake = (): void => this.#wake.resolve();
    signal.addEventListener("abort", wake);
    while (!signal.aborted) {
      this.#wake = Promise.withResolvers();
      let waitMs = settings.intervalMs;
      try {
        if (await this.#steps.run(() => this.#step(signal))) [waitMs, this.#hasNews] = [0, true];
        this.#error = null;
        backOff.reset();
      } catch (reason) {
        this.#opening = null;
        if (signal.aborted) break;
        const error = CfsError.from(reason);
        if (error.message !== this.#error?.message)
          ports.logger.warn("replication has to try again", { site: settings.id, error: error.message });
        [this.#error, waitMs] = [error, backOff.next()];
      }
      if (waitMs > 0) await waitAtMost(ports.clock, waitMs, this.#wake.promise);
    }
    signal.removeEventListener("abort", wake);
  }

  /** True if the cursor has moved. */
  async #step(signal: AbortSignal): Promise<boolean> {
    await this.#parts.ports.turn();
    const site = await this.#open();
    const { cursor } = site.store;
    if (this.#tidied !== site) await discardFolderDrafts(site);
    this.#tidied = site;
    if (!(await this.#keepSnapshots(site))) return this.#beginEra(site, cursor.era + 1, "the snapshot of the last round is gone");
    await site.conflicts.recount();
    await this.#look(site);
    const heard = await this.#greet(site, signal);
    if (heard !== null) mustMatch(site.settings, heard);
    if (heard === null || heard.era < cursor.era) return false;
    if (heard.era > cursor.era) return this.#beginEra(site, heard.era, "the other site has lost its last round");
    const lead = heard.round - cursor.round;
    if (Math.abs(lead) > (cursor.phase === "offering" ? 1 : 0))
      return this.#beginEra(site, cursor.era + 1, "one site was set back in time");
    if (cursor.phase === "merging") return this.#merge(site, null, signal);
    if (this.#nowMs >= this.#releaseAtMs && cursor.round > 1) {
      await site.openFiles.release(this.#peer.asker(cursor, signal, false));
      this.#releaseAtMs = this.#nowMs + releaseEvery * site.settings.intervalMs;
    }
    if (this.#nowMs < this.#roundAtMs) return false;
    if (cursor.phase === "offering") return lead === 1 && this.#merge(site, heard.offer ?? malformed("a round without an offer"), signal);
    return (cursor.owesAnswer || heard.wantsTurn || this.#waiting !== null) && this.#offer(site, signal);
  }

  /** Deletes those that are of no more use. False if the base is missing. */
  async #keepSnapshots({ store: { cursor } }: Site): Promise<boolean> {
    const kept = await this.#removeSnapshotsBut([cursor.base, cursor.complete]);
    this.#snapshot = kept.get(cursor.complete) ?? null;
    return cursor.base === 0 || kept.has(cursor.base);
  }

  async #removeSnapshotsBut(cuts: readonly number[]): Promise<Map<number, string>> {
    const { ports, settings } = this.#parts;
    const prefix = `site-${settings.id}-`;
    const own = (await ports.snapshots.list()).filter(
      ({ name }) => name.startsWith(prefix) && /^\d+\.\d+$/.test(name.slice(prefix.length)),
    );
    // An administrator may have locked one.
    for (const { name, cut } of own)
      if (!cuts.includes(cut)) await ports.snapshots.remove(name).catch(nullOn("NOT_FOUND", "NOT_PERMITTED"));
    return new Map(own.map(({ cut, name }) => [cut, name]));
  }

  async #beginEra(site: Site, era: number, why: string): Promise<true> {
    const { store, ports, settings } = site;
    ports.logger.warn("the sites compare all their files again", { site: settings.id, why });
    // The cursor does not tell of a merge if the state was lost.
    await sweepDrafts(site);
    await store.beginEra(era);
    this.#opening = null;
    return true;
  }

  /** The new era comes first, so no merge ever takes the files of the old directory for removed. */
  async #followPath(site: Site): Promise<true> {
    const root = await this.#successor.find(site);
    await this.#beginEra(site, site.store.cursor.era + 1, "the shared directory is a new one");
    await site.ports.cluster.share(root);
    this.#parts = { ...this.#parts, settings: { ...site.settings, root } };
    this.#opening = null;
    return true;
  }

  async #look(site: Site): Promise<void> {
    const [{ phase, owesAnswer }, base, beganMs] = [site.store.cursor, this.#sourceOf(site)?.base, this.#nowMs];
    if (base === undefined || phase === "merging" || (phase === "holding" && owesAnswer) || beganMs < (this.#waiting?.weighAtMs ?? 0))
      return;
    const records = await localChanges(site, base);
    if (records === null) return;
    const { intervalMs } = site.settings;
    if (this.#waiting === null) [this.#waiting, this.#hasNews] = [{ sinceMs: beganMs, bytes: 0, weighAtMs: beganMs + intervalMs }, true];
    else {
      const bytes = await weighChanges(site, base, records);
      Object.assign(this.#waiting, { bytes, weighAtMs: this.#nowMs + Math.max(3 * intervalMs, 100 * (this.#nowMs - beganMs)) });
    }
  }

  /** Null while the link is down. */
  async #greet({ store }: Site, signal: AbortSignal, mustLook = false): Promise<Hello | null> {
    const asked = this.#peer.asker(store.cursor, signal, false)<"hello">({ type: "hello", hasNews: this.#hasNews, mustLook });
    this.#hasNews = false;
    const heard = await asked.catch((reason: unknown) => {
      if (reason !== this.#peer.linkError) throw reason;
      return null;
    });
    if (heard === null) return null;
    this.#heard = heard;
    this.#behindMs = this.#isInSync ? null : (this.#behindMs ?? this.#nowMs);
    return heard;
  }

  async #offer(site: Site, signal: AbortSignal): Promise<true> {
    const { store, ports, settings } = site;
    const { era, problem } = store.cursor;
    const [round, beganMs] = [store.cursor.round + 1, this.#nowMs];
    if (!(await hasRoot(site))) return this.#followPath(site);
    this.#isScanning = true;
    try {
      const base = await ports.snapshots.create(`site-${settings.id}-${era}.${round}`);
      const builder = new RoundBuilder(site, base, signal);
      const offer = await builder.build();
      const isComplete = round > 1 && (problem === null || !builder.hasMissed);
      await store.save({ round, phase: "offering", offer, base, complete: isComplete ? base : await formerComplete(site, base) });
    } finally {
      this.#isScanning = false;
    }
    if (problem === null && this.#heard?.problem === null) this.#behindMs = this.#waiting?.sinceMs ?? beganMs;
    this.#waiting = null;
    // Each round costs the cluster a snapshot, and a file that has failed comes again with each.
    this.#roundAtMs = problem === null ? beganMs + settings.intervalMs / 2 : this.#nowMs + patience * settings.intervalMs;
    return true;
  }

  /** Without an offer, it goes on with the round of the cursor. */
  async #merge(site: Site, offer: Offer | null, signal: AbortSignal): Promise<true> {
    const { store, ports } = site;
    if (!(await hasRoot(site))) return this.#followPath(site);
    if (offer !== null) {
      const [round, stampMs] = [store.cursor.round + 1, Math.max(store.cursor.stampMs + 1, wallMs(ports.clock))];
      await store.save({ round, phase: "merging", offer, stampMs, donePages: 0, doneBytes: 0, owesAnswer: store.cursor.base === 0 });
    }
    const end = new AbortController();
    const stop = AbortSignal.any([signal, end.signal]);
    await new RoundMerge(site, this.#peer.asker(store.cursor, stop, true), stop, offer === null).run().finally(() => end.abort());
    return true;
  }

  #hello({ store: { cursor }, settings, ports, counts }: Site): Hello {
    const { era, round, phase, offer } = cursor;
    return {
      era,
      round,
      role: settings.role,
      isFirst: settings.isFirst,
      offer: phase === "offering" ? offer : null,
      // Only another round can show that a refusal has ended.
      wantsTurn: this.#waiting !== null || cursor.problem !== null,
      isWorking: phase === "merging" || (phase === "holding" && cursor.owesAnswer),
      lagBytes: (phase === "merging" ? Math.max(0, offer.dataBytes - counts.doneBytes) : 0) + (this.#waiting?.bytes ?? 0),
      timeMs: wallMs(ports.clock),
      problem: this.#error === null ? cursor.problem : failureOf(this.#error),
    };
  }

  async answer(message: Uint8Array): Promise<Uint8Array> {
    try {
      if (message.length > messageBytesMax) malformed(`${message.length} bytes`);
      const request = decode(requestShape, message);
      return encode<Result<unknown>>(replyShapes[request.question.type], { type: "value", value: await this.#answer(request) });
    } catch (reason) {
      // Its caches may hold the failure.
      this.#source = null;
      return encode(replyShapes.hello, { type: "failure", ...failureOf(reason) });
    }
  }

  async #answer({ question, ...id }: Request): Promise<unknown> {
    const site = await this.#open();
    if (question.type !== "hello") return (this.#sourceOf(site) ?? notReady()).answer(id, question);
    if (question.mustLook) await this.#lookNow(site);
    if (question.hasNews) this.#wake.resolve();
    return this.#hello(site);
  }

  async refresh(): Promise<void> {
    const site = await this.#open();
    await this.#lookNow(site);
    await this.#greet(site, new AbortController().signal, true);
  }

  /** Beside the steps, so a new round may take the base away meanwhile. */
  async #lookNow(site: Site): Promise<void> {
    if (this.#waiting === null) await this.#look(site).catch(nullOn("STALE_HANDLE"));
    if (this.#hasNews) this.#wake.resolve();
  }

  get #isInSync(): boolean {
    const [own, heard] = [this.#site && this.#hello(this.#site), this.#heard];
    if (own === null || heard === null || this.#peer.linkError !== null || own.era !== heard.era || own.round < 2) return false;
    const { offer } = own.round > heard.round ? own : heard;
    if (own.round !== heard.round && (offer === null || pageCountOf(offer) > 0)) return false;
    return [own, heard].every(({ wantsTurn, isWorking, problem }) => !wantsTurn && !isWorking && problem === null);
  }

  status(): ReplicaStatus {
    const [site, heard, isInSync, { linkError, heardMs }] = [this.#site, this.#heard, this.#isInSync, this.#peer];
    const { receivedBytes, sentBytes } = this.#parts.counts;
    const own = site && this.#hello(site);
    const lead = (own?.round ?? 0) - (heard?.round ?? own?.round ?? 0);
    const unread = lead === 0 ? null : (lead > 0 ? own : heard)?.offer;
    const isSending = own?.offer !== null && (lead > 0 || heard?.isWorking === true);
    const work = this.#isScanning ? "scanning" : site?.store.cursor.phase === "merging" ? "receiving" : isSending ? "sending" : "idle";
    const sinceMs = Math.min(this.#behindMs ?? Infinity, this.#waiting?.sinceMs ?? Infinity, heardMs);
    return {
      phase: heard === null ? "starting" : work,
      isInSync,
      round: own?.round ?? 0,
      lagMs: isInSync ? 0 : this.#nowMs - sinceMs,
      lagBytes: (own?.lagBytes ?? 0) + (heard?.lagBytes ?? 0) + (unread?.dataBytes ?? 0),
      peerRole: heard?.role ?? null,
      snapshot: this.#snapshot,
      conflictCount: site?.conflicts.count ?? 0,
      problem: linkError ?? this.#error ?? errorOf(own?.problem),
      peerProblem: errorOf(heard?.problem),
      receivedBytes,
      sentBytes,
    };
  }

  async conflicts(countMax: number): Promise<SiteConflict[]> {
    return (await this.#open()).conflicts.list(countMax);
  }

  async resolve(id: string, keep: "mine" | "theirs"): Promise<void> {
    await (await this.#open()).decisions.resolve(id, keep);
    this.#wake.resolve();
  }

  async verify(signal: AbortSignal, onProgress?: (soFar: Verification) => void): Promise<Verification> {
    const { ports, settings } = this.#parts;
    await this.refresh();
    for (let waits = 0; waits < patience && !this.#isInSync && this.#peer.linkError === null; waits++) {
      mustGoOn(signal);
      await pause(ports.clock, settings.intervalMs);
    }
    if (this.#peer.linkError !== null) throw this.#peer.linkError;
    if ((await this.#open()).store.cursor.base === 0) notReady();
    return this.#steps.run(async () => {
      const site = await this.#open();
      await this.#look(site);
      const ask = this.#peer.asker(site.store.cursor, signal, false);
      return new Verifier({ site, base: baseOf(site) ?? notReady(), ask, wasInSync: this.#isInSync, onProgress }).run();
    });
  }

  async forget(): Promise<void> {
    await this.#removeSnapshotsBut([]);
    this.#opening = null;
    // A state that cannot be opened must not keep a pair from ending.
    const site = await this.#open().catch(nullOn("CORRUPT", "NOT_SUPPORTED", "QUOTA"));
    if (site !== null) {
      await discardFolderDrafts(site);
      await site.openFiles.release(null);
      if (site.store.cursor.phase === "merging") await sweepDrafts(site);
    }
    await Store.remove(this.#parts.ports.vfs.liveTree, this.#parts.settings.id);
    this.#opening = null;
  }
}

async function hasRoot({ ports, settings }: Site): Promise<boolean> {
  return ((await ports.vfs.liveTree.inode(settings.root))?.nlink ?? 0) > 0;
}

async function discardFolderDrafts({ conflicts, decisions }: Site): Promise<void> {
  await conflicts.discardDrafts();
  await decisions.discardDraft();
}

/** It walks through the whole shared tree. */
async function sweepDrafts({ ports, settings, store }: Site): Promise<void> {
  const root = await ports.vfs.liveTree.inode(settings.root);
  if (root !== null && root.nlink > 0) await store.scrap.sweep(root, ports.turn);
}

/**
 * The last complete snapshot stays while rounds are incomplete. But a full site gives it up if that
 * frees space, because else no round could ever be complete again.
 */
async function formerComplete(site: Site, base: number): Promise<number> {
  const { ports, settings, store } = site;
  const { complete, problem } = store.cursor;
  const isShort = errorOf(problem)?.code === "NO_SPACE" || (problem !== null && (await isNearlyFull(ports)));
  if (complete === 0 || !isShort) return complete;
  const [older, newer] = [new SharedTree(ports, settings.root, complete), new SharedTree(ports, settings.root, base)];
  if ((await holdsData(site, older, newer).catch(nullOn("STALE_HANDLE"))) === false) return complete;
  ports.logger.warn("space is short, so the snapshot of the last complete round is deleted", { site: settings.id });
  return 0;
}

function notReady(): never {
  throw new CfsError("BUSY", "the first copy is not complete", { details: { next: "see: cfs admin site status" } });
}

function mustMatch(settings: ReplicaSettings, heard: Hello): void {
  if (heard.role === counterpart[settings.role] && heard.isFirst !== settings.isFirst) return;
  throw new CfsError("INVALID", `the roles of the sites do not match: "${settings.role}" here, and "${heard.role}" there`, {
    details: { next: roleAdvice(settings.role, heard.role) },
  });
}
