/**
 * Takes space back from those whose files and trash together exceed their quota, before the trash
 * of anybody else pays for them (docs/adr/0099-all-counts-for-a-tenant.md).
 *
 * The coordinator decides, because the trash of an account lies in all shards. The work grows with
 * the accounts that have a trash and with what is purged, and not with the entries of others.
 */
import { RecentMap, Serial } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { accountName, noAmount, rulesWithFullCharges, trashItemsMax } from "@cfs/namespace";
import type { Account, Amount, Expiry, Measure, QuotaReport, TrashId, TrashSums } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { shownName } from "../../shards/views/paths.ts";
import type { Quotas } from "../quotas/quotas.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Called, CallsOf } from "../../shards/team.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { changeTrashIn, sumOfTrash } from "./trash-shards.ts";

export interface TrashExcessParts {
  readonly shards: Shards;
  /** It is built later. */
  readonly quotas: () => Pick<Quotas, "report">;
  readonly clock: Clock;
}

/** "low": only trash beyond a quota goes. "short": that of all others is next. */
export type Pressure = "low" | "short";

type Share = Account & TrashSums;

interface Debtor extends Share {
  readonly excess: Amount;
  readonly why: string;
}

/** It passes from shard to shard, so all together purge at most one file too many. */
interface Progress {
  readonly goal: Amount;
  readonly purged: Amount;
}

interface ExcessCalls {
  trashShares(): Promise<{ readonly all: TrashSums; readonly largest: Share[] }>;
  trashShareOf(account: Account): TrashSums;
  /**
   * Adds these fractions of what the node has of the account to the goal, and purges up to that.
   */
  trashPurgeShare(account: Account, fractions: Amount, before: Progress): Promise<Progress>;
  trashTakeBack(lackingBytes: number, pressure: Pressure): Promise<number>;
  trashReportShort(): void;
}

/** The reclaimer needs so long to turn purged bytes into free space. */
export const freeingMs = 15_000;
/** About what the records of an entry and its inode take. */
const entryBytes = 512;
/** While space is only low, a smaller lack is not worth a question to all nodes. */
const stepBytes = 16 << 20;
/** So that a rounding error costs no further file. */
const belowOne = 1 - 1e-12;
const sharesMax = 4096;
/** Of one shard in one call. */
const pagesMax = 64;
/** A shortage can last for days, and must not push all other events out of the history. */
const reportEveryMs = 3_600_000;

const weightOf = ({ bytes, inodes }: Amount): number => bytes + inodes * entryBytes;
const amountOf = ({ heldBytes, entryCount }: TrashSums): Amount => ({ bytes: heldBytes, inodes: entryCount });

/** How much of the trash lies beyond the hard limits. */
export function trashBeyond(limits: Amount, used: Amount, trash: TrashSums): Amount {
  const beyond = (measure: Measure): number =>
    limits[measure] === 0 ? 0 : Math.max(0, amountOf(trash)[measure] - Math.max(0, limits[measure] - used[measure]));
  return { bytes: beyond("bytes"), inodes: beyond("inodes") };
}

function addShares(sums: Map<string, Share>, shares: readonly Share[]): Map<string, Share> {
  for (const share of shares) {
    const old = sums.get(accountName(share));
    sums.set(accountName(share), old === undefined ? share : { ...share, ...sumOfTrash([old, share]) });
  }
  return sums;
}

async function largestShares(shards: readonly Shard[]): Promise<Share[]> {
  const sums = new Map<string, Share>();
  for (const { state } of shards)
    for await (const { items } of pagesOf<Share>(sharesMax, (last) => state.trash.listShares(last, sharesMax))) addShares(sums, items);
  return [...sums.values()].sort((one, other) => weightOf(amountOf(other)) - weightOf(amountOf(one))).slice(0, sharesMax);
}

async function purgeShare(shard: Shard, account: Account, fractions: Amount, before: Progress): Promise<Progress> {
  const { trash } = shard.state;
  const held = amountOf(trash.shareOf(account));
  const goal = { bytes: before.goal.bytes + fractions.bytes * held.bytes, inodes: before.goal.inodes + fractions.inodes * held.inodes };
  const purged = { ...before.purged };
  const wants = (measure: Measure): boolean => purged[measure] < goal[measure] * belowOne;
  let pageCount = 0;
  for await (const { items } of pagesOf<Expiry>(trashItemsMax, (last) => trash.listOfAccount(account, last, trashItemsMax))) {
    const ids: TrashId[] = [];
    for (const { id } of items) {
      const hold = trash.hold(id.ino);
      // Directories give the other entries their paths, so they stay unless entries are too many.
      if (hold === null || !(wants("inodes") || (wants("bytes") && hold.heldBytes > 0))) continue;
      purged.bytes += Math.ceil(hold.heldBytes / hold.entryCount);
      purged.inodes++;
      ids.push(id);
    }
    if (ids.length > 0) await changeTrashIn(shard, { kind: "purge", ids });
    if ((!wants("bytes") && !wants("inodes")) || (ids.length > 0 && ++pageCount === pagesMax)) break;
  }
  return { goal, purged };
}

/** The shard with the oldest entry begins. */
async function purgeShares(shards: readonly Shard[], account: Account, fractions: Amount, before: Progress): Promise<Progress> {
  const heads: (Expiry & { readonly shard: Shard })[] = [];
  for (const shard of shards) for (const head of await shard.state.trash.listOfAccount(account, null, 1)) heads.push({ ...head, shard });
  let progress = before;
  for (const { shard } of heads.sort((one, other) => one.expiresMs - other.expiresMs || one.id.timeUs - other.id.timeUs))
    progress = await purgeShare(shard, account, fractions, progress);
  return progress;
}

export class TrashExcess {
  readonly #parts: TrashExcessParts;
  readonly #callsOf: CallsOf<ExcessCalls>;
  readonly #turns = new Serial();
  readonly #reportedMs = new RecentMap<string, number>(sharesMax);
  /** The purges whose space may not be free yet. */
  #recent: { readonly bytes: number; readonly timeMs: number }[] = [];
  #purgeCount = 0;
  #last = { lackingBytes: 0, untilMs: 0 };
  /** On the coordinator: purged before their time. */
  earlyBytes = 0;
  /** On the coordinator. */
  onEarlyPurge: (text: string) => void = () => undefined;

  constructor(parts: TrashExcessParts) {
    const { shards } = (this.#parts = parts);
    this.#callsOf = shards.offer<ExcessCalls>({
      trashShares: async () => ({
        all: sumOfTrash(shards.list.map(({ state }) => state.trash.sums)),
        largest: await largestShares(shards.list),
      }),
      trashShareOf: (account) => sumOfTrash(shards.list.map(({ state }) => state.trash.shareOf(account))),
      trashPurgeShare: (account, fractions, before) => purgeShares(shards.list, account, fractions, before),
      trashTakeBack: (lackingBytes, pressure) => this.#turns.run(() => this.#takeBack(lackingBytes, pressure)),
      trashReportShort: () => this.#report("space is short, so the oldest files of the trash were purged before their time"),
    });
  }

  /** Nodes of older releases answer none of the calls. */
  get #isKnown(): boolean {
    return this.#parts.shards.list.some(({ state }) => (state.superblock()?.rulesVersion ?? 1) >= rulesWithFullCharges);
  }

  /** Space must also come back while shards are dark. */
  #everywhere<Result>(call: (calls: Called<ExcessCalls>) => Promise<Result>): Promise<Result[]> {
    return Promise.all(this.#parts.shards.team.present.map((node) => call(this.#callsOf(node))));
  }

  async shareOf(account: Account): Promise<TrashSums> {
    return sumOfTrash(this.#isKnown ? await this.#everywhere((calls) => calls.trashShareOf(account)) : []);
  }

  /** Returns the bytes that this is about to free, which nobody else has to give up. */
  async takeBack(lackingBytes: number, pressure: Pressure): Promise<number> {
    return this.#isKnown ? this.#callsOf(this.#parts.shards.team.coordinator).trashTakeBack(lackingBytes, pressure) : 0;
  }

  /** Only the coordinator watches for low space, and only where an account can have an excess. */
  get isWatching(): boolean {
    const { shards } = this.#parts;
    return shards.team.isCoordinator && shards.first.state.trash.settings.number > 0 && (shards.first.state.quotas.count ?? 0) > 0;
  }

  /** This node has purged entries early, whoever had them. */
  async reportShort(): Promise<void> {
    const { team } = this.#parts.shards;
    if (this.#isKnown || team.isCoordinator) await this.#callsOf(team.coordinator).trashReportShort();
  }

  #report(text: string): void {
    const nowMs = this.#parts.clock.monotonicMs();
    if (nowMs - (this.#reportedMs.get(text) ?? -Infinity) < reportEveryMs) return;
    this.#reportedMs.set(text, nowMs);
    this.onEarlyPurge(text);
  }

  async #takeBack(lackingBytes: number, pressure: Pressure): Promise<number> {
    const nowMs = this.#parts.clock.monotonicMs();
    this.#recent = this.#recent.filter(({ timeMs }) => nowMs - timeMs < freeingMs);
    const freeingBytes = this.#recent.reduce((sum, { bytes }) => sum + bytes, 0);
    if (nowMs >= this.#last.untilMs) this.#last = { lackingBytes: 0, untilMs: nowMs + freeingMs };
    // Each round asks again, so only what has come to lack since the last answer is new.
    const wantedBytes = lackingBytes - (pressure === "short" ? freeingBytes : this.#last.lackingBytes);
    if (pressure === "low" && (wantedBytes < 0 || wantedBytes >= stepBytes)) this.#last.lackingBytes = lackingBytes;
    const [debtor] = wantedBytes >= (pressure === "low" ? stepBytes : 1) ? await this.#debtors(pressure) : [];
    if (debtor === undefined) return freeingBytes;
    // One at a time, because a file counts for several accounts.
    const bytes = await this.#purge(debtor, wantedBytes);
    if (bytes === 0) return freeingBytes;
    this.#recent.push({ bytes, timeMs: nowMs });
    if (pressure === "low") this.#last.lackingBytes -= Math.max(0, wantedBytes - bytes);
    // The next round may find another one, so the others still wait.
    return Math.max(lackingBytes, freeingBytes + bytes);
  }

  /** The largest excess is the first. */
  async #debtors(pressure: Pressure): Promise<Debtor[]> {
    const byNode = await this.#everywhere((calls) => calls.trashShares());
    const shares = [
      ...addShares(
        new Map(),
        byNode.flatMap(({ largest }) => largest),
      ).values(),
    ];
    const reports = new Map((shares.length === 0 ? [] : await this.#parts.quotas().report(shares)).map((one) => [accountName(one), one]));
    const allBytes = pressure === "short" ? sumOfTrash(byNode.map(({ all }) => all)).heldBytes : Infinity;
    return shares
      .map((share) => this.#judge(share, reports.get(accountName(share)), allBytes))
      .filter(({ excess }) => weightOf(excess) > 0)
      .sort((one, other) => weightOf(other.excess) - weightOf(one.excess));
  }

  #judge(share: Share, quota: QuotaReport | undefined, allBytes: number): Debtor {
    const tree = share.kind === "directory" ? this.#parts.shards.first.state.trees.get(share.id as InodeNumber) : null;
    const name = tree === null ? accountName(share) : shownName(tree.path);
    const limits = { bytes: quota?.bytes.hard ?? 0, inodes: quota?.inodes.hard ?? 0 };
    const excess = trashBeyond(limits, quota?.used ?? limits, share);
    if (weightOf(excess) > 0 || limits.bytes > 0 || tree?.uses.includes("tenant") !== true)
      return { ...share, excess, why: `the files and the trash of ${name} exceed its quota` };
    const bytes = Math.max(0, 2 * share.heldBytes - allBytes);
    return { ...share, excess: { bytes, inodes: 0 }, why: `${name} has no quota, and more trash than all others` };
  }

  async #purge({ kind, id, excess, why, heldBytes, entryCount }: Debtor, wantedBytes: number): Promise<number> {
    const part = Math.min(1, wantedBytes / weightOf(excess));
    const fractions = { bytes: (part * excess.bytes) / Math.max(1, heldBytes), inodes: (part * excess.inodes) / Math.max(1, entryCount) };
    // Each node begins in turn, or small purges would all fall on the first one.
    const { present } = this.#parts.shards.team;
    const first = this.#purgeCount++ % present.length;
    let progress = { goal: noAmount, purged: noAmount };
    for (const node of [...present.slice(first), ...present.slice(0, first)])
      progress = await this.#callsOf(node).trashPurgeShare({ kind, id }, fractions, progress);
    const { purged } = progress;
    this.earlyBytes += purged.bytes;
    if (purged.inodes > 0) this.#report(`space is low and ${why}, so its oldest deleted files were purged before their time`);
    return weightOf(purged);
  }
}
