/**
 * The figures of all shards together, on the coordinator. It asks the other nodes twice a second,
 * and tells them what they need to know of each other.
 *
 * Invariant: a drive counts as empty only when every shard says so, and knew the present tables.
 */
import { CfsError, jointProgress, Periodic } from "@cfs/core";
import type { Clock, ErrorCode, Logger, Progress } from "@cfs/core";
import type { Capacity } from "@cfs/drives";
import type { FragmentPlace, Usage } from "@cfs/namespace";
import type { Damage } from "@cfs/storage";
import type { MoverFigures } from "../../upkeep/classes/mover.ts";
import type { DriveTable } from "../../io/placement/drive-table.ts";
import { Census } from "../../upkeep/repair/census.ts";
import type { Healer } from "../../upkeep/repair/healer.ts";
import type { RepairProblem } from "../../upkeep/repair/repairer.ts";
import { sumOf } from "../../shards/shards.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Called, Team } from "../../shards/team.ts";
import { JointHealing } from "./joint-healing.ts";
import type { Counts, Summary } from "./summary.ts";
import type { ReservedSpace } from "../../io/write/reserved-space.ts";

export interface OverviewParts {
  readonly shards: Pick<Shards, "team" | "offer" | "onRoster" | "map" | "usage" | "segment" | "hasSegment">;
  readonly table: DriveTable;
  readonly capacity: Pick<Capacity, "availableBytes" | "refresh">;
  readonly healer: Healer;
  readonly repairer: { isBalancing: boolean };
  /** Of this node, as it is now. */
  readonly summary: (countsLeases?: boolean) => Summary;
  readonly reserved: ReservedSpace;
  readonly clock: Clock;
  readonly logger: Logger;
}

/** What could not be repaired. */
export interface DamageFigures {
  readonly problemCount: number;
  /** The first of them. */
  readonly problems: readonly RepairProblem[];
  readonly contradictions: readonly string[];
}

interface News {
  /** What fallocate has reserved in the shards of the other nodes. Null before all have told. */
  readonly reservedBytes: number | null;
  readonly suspects: readonly string[];
  readonly healerCount: number;
  /** The coordinator keeps the numbers of leases that it has. */
  readonly knowsLeases?: boolean;
}

/** What a node does before it answers. */
type Wish = "nothing" | "space" | "census" | "balance";

interface OverviewCalls {
  summary(news: News, wish: Wish): Promise<Summary>;
  damaged(place: FragmentPlace, code: ErrorCode): void;
}

const intervalMs = 500;
/** A node with more holders of leases counts them only in one of so many rounds. */
const [fewHoldersMax, leasesStride] = [32, 10];
/** Below this, an old measurement could reject a write that the coordinator has allowed. */
const shortBytes = 1 << 30;

export class Overview {
  readonly #parts: OverviewParts;
  readonly #callsOf: (node: number) => Called<OverviewCalls>;
  readonly #summaries = new Map<number, Summary>();
  /** By node: the rounds until it counts its leases again. */
  readonly #leaseWaits = new Map<number, number>();
  #damage: DamageFigures = { problemCount: 0, problems: [], contradictions: [] };
  readonly #jointHealing = new JointHealing();
  readonly #rounds: Periodic;
  /** The nodes that move data, at least one. They share the rate of a rebuild. */
  healerCount = 1;
  /** On the coordinator: a read on any node has found a wrong fragment. */
  onDamaged: OverviewCalls["damaged"] = () => undefined;

  constructor(parts: OverviewParts) {
    const { shards } = parts;
    const { segments } = parts.table;
    this.#parts = parts;
    shards.onRoster(() => {
      // They are of other shards now.
      this.#summaries.clear();
      this.#leaseWaits.clear();
    });
    this.#callsOf = shards.offer<OverviewCalls>(
      { summary: (news, wish) => this.#answer(news, wish), damaged: (place, code) => this.onDamaged(place, code) },
      ["damaged"],
    );
    this.#rounds = new Periodic(parts, { intervalMs, failure: "asking the other nodes for their figures failed" }, () => this.#round());
    const repair = segments.onDamage;
    segments.onDamage = (damage) => {
      if (this.#hasMoved(damage)) return;
      this.#reportDamage(damage);
      repair?.(damage);
    };
  }

  get #team(): Team {
    return this.#parts.shards.team;
  }

  async #round(): Promise<void | "done"> {
    const team = this.#team;
    if (!team.isCoordinator || team.others.length === 0 || team.isOver) return "done";
    await this.#askOthers("nothing").catch((reason: unknown) => {
      if (!team.isOver) throw reason;
    });
  }

  /** For the coordinator, in each roster. Resolves when all nodes have reported. */
  async start(): Promise<void> {
    if (this.#team.others.length === 0) return void (this.#parts.reserved.elsewhereBytes = 0);
    await this.#askOthers("nothing");
    // Nobody may write before all nodes know the reserved space.
    if (this.usage.reservedBytes > 0) await this.#askOthers("nothing");
    this.#rounds.start();
  }

  /** A read can outlast the old place of a fragment, because a sweep frees that without a delay. */
  #hasMoved({ segment, fragment }: Damage): boolean {
    if (!this.#parts.shards.hasSegment(segment.id)) return false;
    const [old, now] = [segment.places[fragment], this.#parts.shards.segment(segment.id)?.places[fragment]];
    return old?.drive !== now?.drive || old?.container !== now?.container || old?.offsetBytes !== now?.offsetBytes;
  }

  #reportDamage({ segment, fragment, reason }: Damage): void {
    const place = segment.places[fragment];
    // The reclaimer may have freed a part of an unused segment before a node failed.
    if (place === undefined || segment.liveBytes === 0 || reason.code === "UNREACHABLE" || reason.code === "NO_DEVICE") return;
    this.#callsOf(this.#team.coordinator)
      .damaged(place, reason.code)
      .catch((failure: unknown) => this.#parts.logger.debug("damage was not reported", { reason: CfsError.from(failure).message }));
  }

  async #answer({ reservedBytes, suspects, healerCount, knowsLeases }: News, wish: Wish): Promise<Summary> {
    const { shards, table, reserved } = this.#parts;
    if (reservedBytes !== null) reserved.elsewhereBytes = reservedBytes;
    table.suspects = new Set(suspects);
    this.healerCount = healerCount;
    if (table.plannedEpoch !== shards.map?.mapEpoch) await table.follow();
    await this.#fulfil(wish);
    return this.#parts.summary(knowsLeases !== true);
  }

  async #fulfil(wish: Wish): Promise<void> {
    const { repairer, healer, capacity } = this.#parts;
    if (wish === "balance") repairer.isBalancing = true;
    if (wish === "balance" || wish === "census") await healer.current();
    if (wish === "space" && capacity.availableBytes < shortBytes) await capacity.refresh();
  }

  async #askOthers(wish: Wish): Promise<void> {
    const { table, reserved } = this.#parts;
    const reservedOf = (node: number): number => this.#summaries.get(node)?.usage.reservedBytes ?? 0;
    // Mounts write meanwhile, and the space of a node would count twice there.
    const isEarly = this.#summaries.size < this.#team.others.length;
    const ask = async (node: number): Promise<void> => {
      const waitCount = this.#leaseWaits.get(node) ?? 0;
      const news = {
        reservedBytes: isEarly ? null : reserved.bytes - reservedOf(node),
        suspects: [...table.suspects],
        healerCount: this.healerCount,
        knowsLeases: waitCount > 0,
      };
      const summary = await this.#callsOf(node).summary(news, wish);
      const isNews = summary.usage.reservedBytes !== this.#summaries.get(node)?.usage.reservedBytes;
      this.#summaries.set(node, news.knowsLeases ? { ...summary, leases: this.#summaries.get(node)?.leases ?? {} } : summary);
      const isLong = !news.knowsLeases && Object.keys(summary.leases).length > fewHoldersMax;
      this.#leaseWaits.set(node, Math.max(0, (isLong ? leasesStride : waitCount) - 1));
      if (isNews && this.#summaries.size === this.#team.others.length)
        reserved.elsewhereBytes = this.#others.reduce((sum, { usage }) => sum + usage.reservedBytes, 0);
    };
    await Promise.all(this.#team.others.map(ask));
    this.healerCount = Math.max(1, this.#healings.length);
  }

  /** What the shards of the other nodes use now. */
  async usages(): Promise<readonly Usage[]> {
    const { reserved } = this.#parts;
    const beforeBytes = reserved.elsewhereBytes;
    await this.#askOthers("space");
    if (reserved.elsewhereBytes !== beforeBytes) await this.#askOthers("nothing");
    return this.#others.map(({ usage }) => usage);
  }

  /** Resolves with a census that knows the drives as they were at the call. */
  async current(wish: "census" | "balance" = "census"): Promise<Census> {
    await Promise.all([this.#fulfil(wish), this.#askOthers(wish)]);
    return this.census;
  }

  get #others(): readonly Summary[] {
    return [...this.#summaries.values()];
  }

  /** Of this node as it is now, and of the others as they have reported last. */
  get summaries(): readonly Summary[] {
    return [this.#parts.summary(), ...this.#others];
  }

  get usage(): Usage {
    return sumOf([this.#parts.shards.usage(), ...this.#others.map(({ usage }) => usage)]);
  }

  get counts(): Counts {
    return sumOf(this.summaries.map(({ counts }) => counts));
  }

  /** While shards move, some are in no report. Damage must not seem to have ended then. */
  get damage(): DamageFigures {
    const { summaries } = this;
    const now = {
      problemCount: summaries.reduce((sum, { problems, problemCount = problems.length }) => sum + problemCount, 0),
      problems: summaries.flatMap(({ problems }) => problems),
      contradictions: summaries.flatMap(({ contradictions }) => contradictions),
    };
    const sizeOf = ({ problemCount, contradictions }: DamageFigures): number => problemCount + contradictions.length;
    const hasAll = !this.#team.isOver && this.#team.others.every((node) => this.#summaries.has(node));
    if (hasAll || sizeOf(now) >= sizeOf(this.#damage)) this.#damage = now;
    return this.#damage;
  }

  get mover(): NonNullable<Summary["mover"]> {
    const all = this.summaries.flatMap(({ mover }) => mover ?? []);
    const sum = (name: keyof MoverFigures): number => all.reduce((bytes, one) => bytes + one[name], 0);
    const working = all.flatMap(({ progress }) => progress ?? []);
    return {
      waitingBytes: sum("waitingBytes"),
      dueBytes: sum("dueBytes"),
      blockedBytes: sum("blockedBytes"),
      movedBytes: sum("movedBytes"),
      progress: working.length === 0 ? null : jointProgress(working),
    };
  }

  get census(): Census {
    const own = this.#parts.healer.census;
    const census = new Census(own.planner, own.isBalancing);
    for (const result of [own.result, ...this.#others.map((other) => other.census)]) census.merge(result);
    return census;
  }

  #allOthersSay(claim: (summary: Summary) => boolean): boolean {
    return this.#team.others.every((node) => {
      const summary = this.#summaries.get(node);
      return summary !== undefined && summary.mapEpoch === this.#parts.shards.map?.mapEpoch && claim(summary);
    });
  }

  /** Whether the last census of each node knew the drives as they are now. */
  get isCurrent(): boolean {
    return this.#parts.healer.isCurrent && this.#allOthersSay(({ isCurrent }) => isCurrent);
  }

  isEmpty(drive: number): boolean {
    // A shard that has left this node is in no census yet.
    if (this.#team.isOver) return false;
    return this.#team.isWhole && this.#parts.healer.isEmpty(drive) && this.#allOthersSay(({ emptyDrives }) => emptyDrives.includes(drive));
  }

  get #healings(): readonly Progress[] {
    return [this.#parts.healer.progress, ...this.#others.map(({ healing }) => healing)].filter((one) => one !== null);
  }

  /** Null when nothing has to move. */
  get progress(): Progress | null {
    const reports = new Map([...this.#summaries].map(([node, { healing }]) => [node, healing]));
    return this.#jointHealing.update(reports.set(this.#team.self, this.#parts.healer.progress), this.isCurrent);
  }

  close(): Promise<void> {
    return this.#rounds.close();
  }
}
