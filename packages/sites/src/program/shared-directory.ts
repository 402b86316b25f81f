/**
 * One pair at work: its link, and the replica that uses it.
 *
 * Invariant: no file data passes while a site is paused, or while the roles do not fit. Only its
 * own administrator changes the role of a site, so a copy can never write to its source.
 */
import { setImmediate } from "node:timers/promises";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError, formatAddress, Serial, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, Logger, Random } from "@cfs/core";
import { Link } from "../link/link.ts";
import type { Card } from "../link/messages.ts";
import { counterpart, roleAdvice, shownId } from "../pair.ts";
import type { Pair } from "../pair.ts";
import { conflictsListedMax } from "../protocol.ts";
import type { HostCalls, Orders, Report } from "../protocol.ts";
import type { ReplicaPorts, ReplicaStatus, SiteReplica, Verification } from "../replica/ports.ts";
import { Replica } from "../replica/replica.ts";
import { nextKeyStep } from "./key-rotation.ts";
import { cardOf, listenAddress, redeem } from "./pairing.ts";

export interface SharedParts {
  readonly host: HostCalls;
  readonly connected: ConnectedVfs;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly orders: () => Orders;
  /** Stores a change of the pair, and resolves when `follow` has had it. */
  readonly change: (id: string, change: Partial<Pair>) => Promise<void>;
  /** Ends the process. */
  readonly fail: (reason: unknown) => void;
}

const intervalMs = 1_000;
const linkWaitMs = 5_000;
const rateWindowMs = 5_000;
/** Greetings alone make less traffic. */
const busyBytesPerSec = 2_048;

function problemText({ code, text, details }: CfsError, where: string, lastResort?: string): string {
  const cures: Partial<Record<string, string>> = {
    NO_SPACE: "free some space or add a drive",
    QUOTA: "raise the quota or delete files",
    NOT_PERMITTED: "other files go on, and this change arrives when the lock or the flag ends",
  };
  const next = details["next"] ?? cures[code] ?? lastResort;
  return `${where}: ${code}: ${text}${next === undefined ? "" : `; ${next}`}`;
}

export class SharedDirectory {
  /** Of the verification under way. */
  verified: Verification | null = null;
  readonly #parts: SharedParts;
  readonly #redemptions = new Serial();
  readonly #answers = new Set<Promise<unknown>>();
  #link: Link;
  #replica: SiteReplica;
  #run: { readonly stop: AbortController; readonly ended: Promise<void> } | null = null;
  #pair: Pair;
  #verifying: AbortController | null = null;
  #isLeaving = false;
  #turnCount = 0;
  /** A new replica needs a moment to find it, and a promotion has to name it. */
  #snapshot = "";
  #counts: readonly { readonly atMs: number; readonly bytes: number }[] = [];

  constructor(parts: SharedParts, pair: Pair) {
    this.#parts = parts;
    this.#pair = pair;
    this.#replica = this.#newReplica();
    this.#link = this.#newLink();
    if (pair.invitation !== null) return;
    // Webhooks may not have got them before the last end.
    this.#replica
      .conflicts(conflictsListedMax)
      .then((known) => parts.host.conflicts(pair.id, known, false))
      .catch((reason: unknown) => parts.logger.warn("the conflicts of a site were not read", { reason: CfsError.from(reason).text }));
  }

  get replica(): SiteReplica {
    return this.#replica;
  }

  #newLink(): Link {
    const [parts, pair] = [this.#parts, this.#pair];
    return new Link({
      ...parts,
      route: () => ({ ...this.#pair, listen: pair.listen && formatAddress(listenAddress(pair, parts.orders())) }),
      card: () => ({ ...cardOf(this.#pair, parts.orders()), isLeaving: this.#isLeaving }),
      redeem: (fingerprint, hello) =>
        this.#redemptions.run(() => parts.change(pair.id, redeem(this.#pair, fingerprint, hello, wallMs(parts.clock)))),
      onCard: (card) => this.#heard(card),
      answer: (request) => this.#answer(request),
    });
  }

  #newReplica(): SiteReplica {
    const { host, connected, clock, logger, fail } = this.#parts;
    const { id, root, role, users, groups, isInviter } = this.#pair;
    const ports: ReplicaPorts = {
      vfs: connected.vfs,
      views: connected.remote,
      history: host,
      snapshots: { create: (name) => host.snapshotCreate(id, name), list: host.snapshotList, remove: host.snapshotRemove },
      cluster: {
        hasRetentionDefault: host.hasRetentionDefault,
        openAmong: host.openAmong,
        shrinkTrash: host.shrinkTrash,
        successor: () => host.successor(id),
        share: (next) => host.change(id, { root: next }),
      },
      ask: async (request) => {
        this.#mustRun();
        return this.#link.call(request).finally(() => connected.remote.checkLeases());
      },
      turn: () => {
        this.#turnCount++;
        return setImmediate().then(() => connected.remote.checkLeases());
      },
      onConflict: (conflict) => void host.conflicts(id, [conflict], true).catch(fail),
      clock,
      logger,
    };
    return new Replica(ports, { id: shownId({ id }), root, role, users, groups, isFirst: isInviter, intervalMs });
  }

  /** What an administrator has to end before data can pass. */
  get #hold(): Pick<Report, "state" | "problem"> | null {
    const [{ invitation, isPaused, isLeft, role }, { peer, isUp }] = [this.#pair, this.#link];
    if (wallMs(this.#parts.clock) > (invitation?.untilMs ?? Infinity))
      return { state: "invited", problem: "the token has expired; make a new one, or run: cfs admin site remove" };
    if (invitation !== null) return { state: "invited", problem: "no site has used the token yet" };
    if (isLeft) return { state: "left", problem: "the other site has removed the pair; do that here too: cfs admin site remove" };
    if (isPaused) return { state: "paused", problem: "this site is paused; to go on: cfs admin site resume" };
    if (peer === null || !isUp) return null;
    if (peer.isPaused) return { state: "paused", problem: "the other site is paused; to go on, run there: cfs admin site resume" };
    if (peer.role === counterpart[role]) return null;
    const cure = roleAdvice(role, peer.role);
    return { state: "stuck", problem: `this site has the role "${role}", and the other one "${peer.role}"; ${cure}` };
  }

  #mustRun(): void {
    const problem = this.#hold?.problem ?? (this.#run === null ? "the replicator is starting" : null);
    if (problem !== null) throw new CfsError("UNREACHABLE", problem);
  }

  async #answer(request: Uint8Array): Promise<Uint8Array> {
    this.#mustRun();
    this.#parts.connected.remote.checkLeases();
    const answer = this.#replica.answer(request);
    this.#answers.add(answer);
    return answer.finally(() => this.#answers.delete(answer));
  }

  async #heard({ isLeaving, addresses, path }: Card): Promise<void> {
    const { id, isInviter, hasFixedAddresses, isLeft, peerPath } = this.#pair;
    const hasMoved = !isInviter && !hasFixedAddresses && addresses.length > 0 && addresses.join() !== this.#pair.addresses.join();
    const change = {
      ...(isLeaving && !isLeft && { isLeft: true }),
      ...(hasMoved && { addresses }),
      ...(path !== peerPath && { peerPath: path }),
    };
    if (Object.keys(change).length > 0) await this.#parts.host.change(id, change);
  }

  /** One call at a time. */
  async follow(pair: Pair): Promise<void> {
    const before = this.#pair;
    // During a pause the replica runs without its link, to count the lag.
    const mustRest = pair.invitation !== null || pair.isLeft;
    if (mustRest || pair.isPaused !== before.isPaused || pair.role !== before.role) await this.#rest();
    this.#pair = pair;
    if (pair.role !== before.role) {
      this.#replica = this.#newReplica();
      // A promotion names the snapshot, and that of the last report may be about to go.
      await Promise.allSettled([this.#replica.refresh()]);
    }
    if (pair.listen !== before.listen || pair.conduit !== before.conduit) {
      this.#link[Symbol.dispose]();
      this.#link = this.#newLink();
    }
    if (!mustRest && this.#run === null) {
      const stop = new AbortController();
      this.#run = {
        stop,
        ended: setImmediate()
          .then(() => this.#replica.run(stop.signal))
          .catch(this.#parts.fail),
      };
    }
    if (pair.isPaused !== before.isPaused || pair.role !== before.role || pair.bytesPerSec !== before.bytesPerSec) await this.#tell();
    await this.#rotateKeys();
  }

  /** Only `follow` changes the keys, so each step begins with what the last one has stored. */
  async #rotateKeys(): Promise<void> {
    const [{ host, logger }, link] = [this.#parts, this.#link];
    const change = await nextKeyStep(this.#parts, this.#pair, link.isUp ? link.peer?.keys : undefined);
    link.retireLanes();
    if (Object.keys(change).length === 0) return;
    await host.change(this.#pair.id, change);
    this.#pair = { ...this.#pair, ...change };
    if (change.own !== undefined) logger.info("this site has a new key for its link", { path: this.#pair.path });
    await this.#tell();
  }

  /** If the other site does not hear it now, the next greeting tells it. */
  #tell(): Promise<void> {
    return waitAtMost(this.#parts.clock, linkWaitMs, Promise.allSettled([this.#link.greet()]));
  }

  async #rest(): Promise<void> {
    const run = this.#run;
    if (run === null) return;
    this.#run = null;
    run.stop.abort();
    this.stopVerify();
    this.#link.endCalls();
    await Promise.allSettled([run.ended, ...this.#answers]);
  }

  async refresh(): Promise<void> {
    if (this.#run !== null) await this.#replica.refresh();
  }

  async verify(): Promise<Verification> {
    if (this.#verifying !== null) throw new CfsError("BUSY", "a verification of this directory runs already");
    const { signal } = (this.#verifying = new AbortController());
    try {
      await this.#link.untilUp(linkWaitMs);
      this.#mustRun();
      return await this.#replica.verify(signal, (soFar) => (this.verified = soFar));
    } finally {
      [this.#verifying, this.verified] = [null, null];
    }
  }

  stopVerify(): void {
    this.#verifying?.abort(new CfsError("INTERRUPTED", "the verification was stopped"));
  }

  #stateOf({ problem, peerProblem, isInSync }: ReplicaStatus): Pick<Report, "state" | "problem"> {
    const link = this.#link;
    if (!link.isUp) return link.isNew ? { state: "starting", problem: "" } : { state: "disconnected", problem: link.problem };
    const lasts = (one: CfsError | null): one is CfsError => one !== null && one.code !== "UNREACHABLE" && one.code !== "AGAIN";
    if (lasts(problem)) return { state: "stuck", problem: problemText(problem, "on this site") };
    if (lasts(peerProblem))
      return { state: "stuck", problem: problemText(peerProblem, "on the other site", "see there: cfs admin site status") };
    return { state: isInSync ? "synced" : "syncing", problem: "" };
  }

  report(): Report {
    const [status, { clocks, traffic }] = [this.#replica.status(), this.#link];
    const { sentBytes, receivedBytes } = traffic;
    const now = { atMs: this.#parts.clock.monotonicMs(), bytes: sentBytes + receivedBytes };
    this.#counts = [...this.#counts.filter(({ atMs, bytes }) => atMs > now.atMs - rateWindowMs && bytes <= now.bytes), now];
    if (status.snapshot !== null || status.phase !== "starting") this.#snapshot = status.snapshot ?? "";
    const [first = now] = this.#counts;
    const state = this.#hold ?? this.#stateOf(status);
    const currentBytesPerSec = Math.round((1000 * (now.bytes - first.bytes)) / Math.max(1000, now.atMs - first.atMs));
    // The turns of steps that fail again and again are no progress.
    const progress = `${status.round} ${status.receivedBytes + status.sentBytes} ${status.problem === null ? this.#turnCount : ""}`;
    const isDue = ["syncing", "synced"].includes(state.state) && this.#verifying === null && currentBytesPerSec < busyBytesPerSec;
    return {
      ...state,
      ...(isDue && { work: { progress, cause: status.problem?.message ?? "" } }),
      lagSeconds: this.#pair.invitation === null ? Math.max(0, Math.floor(status.lagMs / 1000)) : 0,
      lagBytes: Math.max(0, status.lagBytes),
      conflictCount: status.conflictCount,
      round: status.round,
      snapshot: this.#snapshot,
      skewMs: Math.round(clocks.skewMs),
      roundTripMs: Math.round(clocks.roundTripMs),
      bytesPerSec: this.#link.isUp ? traffic.bytesPerSec : this.#pair.bytesPerSec,
      sentBytes,
      receivedBytes,
      currentBytesPerSec,
    };
  }

  /** Tells the other site, and deletes the state of the replica. */
  async leave(): Promise<void> {
    this.#isLeaving = true;
    await this.#tell();
    this.#link[Symbol.dispose]();
    await this.#rest();
    if (this.#pair.invitation === null) await this.#replica.forget();
  }
}
