/**
 * The quotas of the cluster (docs/adr/0045-trees-and-quotas.md). All but `bars`, `news` and
 * `tooFullFor` runs on the coordinator.
 *
 * Invariant: the work of a round grows with the accounts that have changed, not with all quotas.
 */
import { CfsError, pause, Serial } from "@cfs/core";
import type { ClientId, Clock, InodeNumber, Logger } from "@cfs/core";
import { accountName, limitInForce, live, measures, noAmount, quotasMax } from "@cfs/namespace";
import type { Account, Amount, CreditAnswer, CreditWish, Quota, QuotaNews, QuotaReport } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { barName } from "@cfs/session/server";
import type { QuotaBars, QuotaPort, SessionServer, Sharing } from "@cfs/session/server";
import { RosterTurns } from "../../shards/roster-turns.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf, Team } from "../../shards/team.ts";
import type { Snapshots } from "../snapshots/snapshots.ts";
import { isDiscarded } from "../../shards/views/view-paths.ts";
import type { Views } from "../../shards/views/views.ts";
import type { Trees } from "../trees/trees.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { QuotaCredits } from "./quota-credits.ts";
import { QuotaLedger } from "./quota-ledger.ts";
import type { Now } from "./quota-ledger.ts";
import { changeQuotasIn, QuotaShards } from "./quota-shards.ts";

export interface QuotasParts {
  readonly shards: Shards;
  readonly trees: Trees;
  readonly views: Pick<Views, "inode">;
  readonly snapshots: Pick<Snapshots, "canRestore">;
  readonly sharing: Pick<Sharing, "whenSettled">;
  readonly sessions: () => Pick<SessionServer, "has" | "count" | "tellQuotas">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface RoomCalls {
  quotaTooFull(accounts: readonly Account[], bytes: number): Promise<Account | null>;
}

const pageQuotas = 1024;
/** Each round also looks at so many quotas whose usage has not changed. */
const sweptMax = 32;
/** And it reads so many of their sums again, in case a change was not told. Each shard has one. */
const rereadSumsMax = 512;

export class Quotas implements QuotaPort {
  readonly #parts: QuotasParts;
  readonly #all: QuotaShards;
  readonly #credits: QuotaCredits;
  readonly #callsOf: CallsOf<RoomCalls>;
  /** For changes of the records. */
  readonly #turns: RosterTurns;
  /** A reading that began earlier must not overwrite a later one. */
  readonly #readings = new Serial();
  readonly #ledgers = new Map<string, QuotaLedger>();
  /** Their directory is gone. They are kept out of sight, while a snapshot can bring it back. */
  readonly #dormant = new WeakSet<QuotaLedger>();
  #loading: Promise<void> | null = null;
  /** In this tenure of the first shard. */
  #hasLedgers = false;
  #sweep: Iterator<QuotaLedger, undefined> = this.#ledgers.values();
  #reread: Iterator<QuotaLedger, undefined> = this.#ledgers.values();
  /** The next round looks at them. */
  readonly #due = new Set<QuotaLedger>();
  readonly #bars = { full: new Set<string>(), overdrawn: new Set<string>() };
  #areBarsSent = true;
  #search: Iterator<QuotaLedger, undefined> = this.#ledgers.values();
  readonly #ownerSteps = new Serial();
  #owners: "unwanted" | "wanted" | "counted" = "unwanted";

  constructor(parts: QuotasParts) {
    this.#parts = parts;
    this.#turns = new RosterTurns(parts.shards);
    this.#all = new QuotaShards(parts.shards, parts.trees.walk, parts.clock);
    this.#credits = new QuotaCredits({
      ledgerOf: (account) => this.#ledgers.get(accountName(account)),
      withUsage: (ledgers, work) => this.#read(ledgers, work),
      hasSession: (clientId) => parts.sessions().has(clientId),
      now: () => this.#now,
    });
    parts.shards.onRoster(({ hasKeptFirst }) => this.#beginRoster(hasKeptFirst));
    this.#callsOf = parts.shards.offer<RoomCalls>({ quotaTooFull: (accounts, bytes) => this.#tooFull(accounts, bytes) });
    parts.trees.onChange = () => parts.sessions().tellQuotas();
  }

  /** All nodes begin without bars, and a shard that has moved does not report its changes. */
  #beginRoster(hasKeptFirst: boolean): void {
    this.#loading = null;
    this.#areBarsSent = true;
    for (const set of [this.#bars.full, this.#bars.overdrawn, this.#due]) set.clear();
    if (hasKeptFirst && this.#hasLedgers) return;
    this.#ledgers.clear();
    this.#hasLedgers = false;
    this.#owners = "unwanted";
  }

  get bars(): QuotaBars {
    return this.#all.bars;
  }

  get news(): QuotaNews | null {
    const { shards } = this.#parts;
    if (!shards.team.isCoordinator) return null;
    const { quotas, trees, dedupe, trash } = shards.first.state;
    if (quotas.count === null && trees.number + trash.settings.number === 0) return null;
    const features = { ...(dedupe.wasEverSet && { hasDedupe: true }), ...(trash.settings.roots.length > 0 && { hasTrash: true }) };
    return { hasQuotas: (quotas.count ?? 0) > 0, hasTrees: trees.number > 0, ...features };
  }

  get #now(): Now {
    const { clock } = this.#parts;
    return { sec: clock.wallTime().sec, monotonicMs: clock.monotonicMs() };
  }

  async #loaded(): Promise<void> {
    if (!this.#parts.shards.team.isCoordinator) throw new CfsError("INVALID", "only the coordinator answers for quotas");
    await (this.#loading ??= this.#turns
      .run(() => this.#load())
      .catch((reason: unknown) => {
        this.#loading = null;
        throw reason;
      }));
  }

  /** Once in each roster, which can end between the change of a tree and that of its quota. */
  async #load(): Promise<void> {
    const { trees, clock } = this.#parts;
    const { shards } = this.#turns;
    if (!this.#hasLedgers) await this.#readLedgers(shards.first);
    for (const ledger of this.#ledgers.values()) {
      ledger.beginRoster(clock.monotonicMs());
      this.#due.add(ledger);
    }
    const known = await trees.list();
    for (const { root, uses } of shards.team.isWhole ? known : []) {
      shards.team.mustLast();
      if (uses.includes("quota") && !this.#ledgers.has(accountName({ kind: "directory", id: root }))) await trees.release(root, "quota");
    }
    shards.team.mustLast();
  }

  async #readLedgers(first: Shard): Promise<void> {
    const { sessions, clock } = this.#parts;
    for await (const { items } of pagesOf<Quota>(pageQuotas, (last) => first.state.quotas.list(last, pageQuotas))) {
      first.mustLead();
      for (const quota of items) this.#keep(quota);
    }
    // The mount that asks tells its own part.
    for (const ledger of this.#ledgers.values()) ledger.expect(Math.max(0, sessions().count - 1), clock.monotonicMs());
    this.#hasLedgers = true;
  }

  #keep(quota: Quota): void {
    const ledger = this.#ledgers.get(accountName(quota)) ?? new QuotaLedger(quota);
    ledger.quota = quota;
    this.#ledgers.set(accountName(quota), ledger);
    this.#due.add(ledger);
    if (quota.kind !== "directory" && this.#owners === "unwanted") this.#owners = "wanted";
  }

  #read(ledgers: readonly QuotaLedger[], work: () => void = () => undefined): Promise<void> {
    const accountsOf = ({ quota: { kind, id } }: QuotaLedger): Account[] =>
      kind === "directory" ? this.#parts.trees.nestedIn(id as InodeNumber).map((tree) => ({ kind, id: tree })) : [{ kind, id }];
    return this.#readings.run(async () => {
      const usages = await this.#all.usages(ledgers.map(accountsOf));
      for (const [at, ledger] of ledgers.entries()) ledger.used = usages[at] ?? noAmount;
      work();
    });
  }

  /** Mounts of the last epoch first send again what its credits have paid for. */
  async credit(clientId: ClientId, wishes: readonly CreditWish[]): Promise<(CreditAnswer | null)[]> {
    const { team } = this.#parts.shards;
    await this.#loaded();
    await new Promise<void>((resolve) => this.#parts.sharing.whenSettled(resolve));
    team.mustLast();
    const answers = await this.#credits.ask(clientId, wishes);
    // No server may refuse what this credit pays for.
    const isBarred = (account: Account): boolean => measures.some((measure) => this.#bars.overdrawn.has(barName(account, measure)));
    if (!this.#areBarsSent || wishes.some(isBarred))
      await this.#judgeAll(
        team,
        wishes.flatMap((wish) => this.#ledgers.get(accountName(wish)) ?? []),
      );
    return answers;
  }

  /** `quotaOf` gets the quota so far, and may throw. `path`: of a directory. */
  async set(account: Account, path: string, quotaOf: (old: Quota | null) => Quota): Promise<void> {
    await this.#change(async () => {
      const old = this.#ledgers.get(accountName(account))?.quota ?? null;
      if (old === null && this.#ledgers.size >= quotasMax) throw new CfsError("NO_SPACE", `a cluster has ${quotasMax} quotas at most`);
      const quota = quotaOf(old);
      if (account.kind === "directory") await this.#parts.trees.make(account.id as InodeNumber, path, "quota");
      await this.#store(quota);
    });
    // A small file system is counted by this one step.
    await this.countOwners();
    this.#parts.sessions().tellQuotas();
  }

  async #change<Result>(work: () => Promise<Result>): Promise<Result> {
    const { team } = this.#parts.shards;
    await this.#loaded();
    return this.#turns.run(() => {
      team.mustLast();
      return work();
    });
  }

  async #store(quota: Quota): Promise<void> {
    await changeQuotasIn(this.#turns.shards.first, { kind: "set", quota });
    this.#keep(quota);
  }

  /** False if there was none. */
  async remove(account: Account): Promise<boolean> {
    const wasThere = await this.#change(async () => {
      if (!this.#ledgers.has(accountName(account))) return false;
      await changeQuotasIn(this.#turns.shards.first, { kind: "remove", account });
      this.#ledgers.delete(accountName(account));
      for (const measure of measures) for (const list of Object.values(this.#bars)) this.#bar(list, barName(account, measure), false);
      await this.#sendBars();
      if (account.kind === "directory") await this.#parts.trees.release(account.id as InodeNumber, "quota");
      return true;
    });
    this.#parts.sessions().tellQuotas();
    return wasThere;
  }

  #reportOf(ledger: QuotaLedger): QuotaReport {
    const { quota, used } = ledger;
    const tree = quota.kind === "directory" ? this.#parts.shards.first.state.trees.get(quota.id as InodeNumber) : null;
    const isCounted = tree?.isCounted ?? this.#owners === "counted";
    return { ...quota, used, path: tree?.path ?? "", isCounted, state: ledger.stateAt(this.#now.sec) };
  }

  /** With the usage as it is now. Accounts without a quota are left out. */
  async report(accounts: readonly Account[]): Promise<QuotaReport[]> {
    await this.#loaded();
    const ledgers = accounts.flatMap((account) => this.#ledgers.get(accountName(account)) ?? []);
    const wereCounted = ledgers.map((ledger) => this.#reportOf(ledger).isCounted);
    await this.#read(ledgers);
    return ledgers.map((ledger, at) => ({ ...this.#reportOf(ledger), isCounted: wereCounted[at] === true }));
  }

  async usageOf(tree: InodeNumber): Promise<Amount> {
    await this.#loaded();
    return (await this.#all.usages([this.#parts.trees.nestedIn(tree).map((id) => ({ kind: "directory", id }))]))[0] ?? noAmount;
  }

  /** Also without a quota. */
  async usageOfAccount({ kind, id }: Account): Promise<Amount> {
    return kind === "directory" ? this.usageOf(id as InodeNumber) : ((await this.#all.usages([[{ kind, id }]]))[0] ?? noAmount);
  }

  tooFullFor(accounts: readonly Account[], bytes: number): Promise<Account | null> {
    return this.#callsOf.ofShard(0).quotaTooFull(accounts, bytes);
  }

  async #tooFull(accounts: readonly Account[], bytes: number): Promise<Account | null> {
    const full = (await this.report(accounts)).find((report) => report.used.bytes + bytes > limitInForce(report, "bytes", this.#now.sec));
    return full === undefined ? null : { kind: full.kind, id: full.id };
  }

  /** All quotas, with the usage that the worker has last seen. */
  async list(): Promise<QuotaReport[]> {
    await this.#loaded();
    return this.#shown.map((ledger) => this.#reportOf(ledger));
  }

  get #shown(): QuotaLedger[] {
    return [...this.#ledgers.values()].filter((ledger) => !this.#dormant.has(ledger));
  }

  /** Also of deleted directories that a snapshot shows. */
  async listOfDirectories(): Promise<Quota[]> {
    await this.#loaded();
    return [...this.#ledgers.values()].map(({ quota }) => quota).filter(({ kind }) => kind === "directory");
  }

  /** Null if it has none. `count` is that of all quotas, of any kind. */
  async ofDirectory(root: InodeNumber): Promise<{ readonly quota: Quota | null; readonly count: number }> {
    await this.#loaded();
    return { quota: this.#ledgers.get(accountName({ kind: "directory", id: root }))?.quota ?? null, count: this.#ledgers.size };
  }

  /** As the worker has last seen it. Null without a quota, and before its first round. */
  lastReport(account: Account): QuotaReport | null {
    const ledger = this.#ledgers.get(accountName(account));
    return ledger === undefined ? null : this.#reportOf(ledger);
  }

  /** As the worker has last seen them. */
  get counts(): Record<QuotaReport["state"], number> {
    const [counts, { sec }] = [{ ok: 0, soft: 0, full: 0 }, this.#now];
    for (const ledger of this.#shown) counts[ledger.stateAt(sec)]++;
    return counts;
  }

  /** A step of the count that the first quota of a user or a group begins. */
  countOwners(): Promise<void> {
    return this.#ownerSteps.run(async () => {
      if (this.#owners === "wanted" && (await this.#all.countOwners())) this.#owners = "counted";
    });
  }

  /** A step of the worker: grace periods, bars, and quotas whose directory is gone. */
  async round(): Promise<void> {
    if ((this.#parts.shards.first.state.quotas.count ?? 0) === 0) return;
    const { team } = this.#parts.shards;
    await this.#loaded();
    await this.#findDue();
    const swept = this.#swept();
    const due = [...new Set([...(await this.#readDue()), ...swept])];
    await this.#judgeAll(team, due);
    if (!this.#parts.shards.team.isWhole) return;
    // A file with a name outside still counts when its directory is gone. So one other is tried.
    const { value: other } = this.#search.next();
    if (other === undefined) this.#search = this.#ledgers.values();
    for (const { quota } of new Set([...due.filter(({ used }) => used.inodes === 0), ...(other === undefined ? [] : [other])]))
      if (quota.kind === "directory") await this.#removeIfGone(quota);
  }

  async #findDue(): Promise<void> {
    const { trees } = this.#parts.shards.first.state;
    for (const account of await this.#all.changed()) {
      const ids = account.kind === "directory" ? trees.chainOf(account.id as InodeNumber).map(({ root }) => root) : [account.id];
      for (const ledger of ids.flatMap((id) => this.#ledgers.get(accountName({ ...account, id })) ?? [])) this.#due.add(ledger);
    }
    for (let count = 0; count < Math.min(sweptMax, rereadSumsMax / this.#parts.shards.count); count++) {
      const { value } = this.#reread.next();
      if (value === undefined) return void (this.#reread = this.#ledgers.values());
      this.#due.add(value);
    }
  }

  /** They are judged by the usage as last read. One that was never read is also due. */
  #swept(): QuotaLedger[] {
    const swept: QuotaLedger[] = [];
    for (let next = this.#sweep.next(); next.done !== true; next = this.#sweep.next())
      if (swept.push(next.value) === sweptMax) return swept;
    this.#sweep = this.#ledgers.values();
    return swept;
  }

  /** Under a new roster all are due. Mounts get their credit between two pages. */
  async #readDue(): Promise<QuotaLedger[]> {
    const due = [...this.#due];
    this.#due.clear();
    const { accountsPerCall } = this.#all;
    try {
      for (let first = 0; first < due.length; first += accountsPerCall) {
        if (first > 0) await pause(this.#parts.clock, 0);
        await this.#read(due.slice(first, first + accountsPerCall));
      }
    } catch (reason) {
      for (const ledger of due) this.#due.add(ledger);
      throw reason;
    }
    return due;
  }

  /** `team` has read their usage. Another roster may have other dark shards. */
  #judgeAll(team: Team, ledgers: readonly QuotaLedger[]): Promise<void> {
    return this.#turns.run(async () => {
      team.mustLast();
      for (const ledger of ledgers) if (this.#ledgers.get(accountName(ledger.quota)) === ledger) await this.#judge(ledger);
      await this.#sendBars();
    });
  }

  async #judge(ledger: QuotaLedger): Promise<void> {
    const now = this.#now;
    // A usage that lacks some shards must not end a grace period.
    const changed = this.#parts.shards.team.isWhole ? ledger.withGrace(now.sec) : null;
    if (changed !== null) await this.#store(changed);
    const { isCounted } = this.#reportOf(ledger);
    for (const measure of measures) {
      const name = barName(ledger.quota, measure);
      this.#bar(this.#bars.full, name, ledger.isFull(measure, now.sec));
      this.#bar(this.#bars.overdrawn, name, ledger.isOverdrawn(measure, now, isCounted));
    }
  }

  #bar(list: Set<string>, name: string, isBarred: boolean): void {
    if (list.has(name) === isBarred) return;
    if (isBarred) list.add(name);
    else list.delete(name);
    this.#areBarsSent = false;
  }

  async #sendBars(): Promise<void> {
    if (this.#areBarsSent) return;
    await this.#all.bar({ full: [...this.#bars.full], overdrawn: [...this.#bars.overdrawn] });
    this.#areBarsSent = true;
  }

  /** The quota of a discarded directory is not listed. Root may still move that out again. */
  async #hideIfDiscarded(root: InodeNumber): Promise<void> {
    const ledger = this.#ledgers.get(accountName({ kind: "directory", id: root }));
    if (ledger === undefined) return;
    if (await isDiscarded(this.#parts.views, root)) this.#dormant.add(ledger);
    else this.#dormant.delete(ledger);
  }

  /** For a directory that was just discarded. The worker would find that only later. */
  hide(root: InodeNumber): void {
    const ledger = this.#ledgers.get(accountName({ kind: "directory", id: root }));
    if (ledger !== undefined) this.#dormant.add(ledger);
  }

  /** The trash keeps the inode, and so the quota of a directory that may come back. */
  async #removeIfGone(quota: Quota): Promise<void> {
    const { views, shards, snapshots, logger } = this.#parts;
    const root = quota.id as InodeNumber;
    const ledger = this.#ledgers.get(accountName(quota));
    if ((await views.inode(live, root)) !== null) return this.#hideIfDiscarded(root);
    if (ledger !== undefined && (await snapshots.canRestore(root))) return void this.#dormant.add(ledger);
    const path = shards.first.state.trees.get(root)?.path ?? "";
    if (await this.remove(quota)) logger.info("a directory was deleted, and its quota with it", { path });
  }
}
