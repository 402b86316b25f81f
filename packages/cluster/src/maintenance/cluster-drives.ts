/**
 * The drives of all nodes, for the coordinator: it lists, adds, removes and replaces them.
 *
 * It changes only the table of drives. The healer moves the fragments, and each node moves its own
 * journal and state.
 * Invariants: a drive takes fragments only after the table has it. It leaves the table only after
 * nothing needs it, unless it is lost or somebody forces that.
 */
import { maintenanceService } from "@cfs/api";
import type { DeviceWish, Drive } from "@cfs/api";
import { CfsError, parseDriveClass, pause, Periodic, UsageError } from "@cfs/core";
import type { Clock, ErrorCode, Logger, Serial } from "@cfs/core";
import type { DriveSet, Member, NodeCalls } from "@cfs/drives";
import { blankDrive, driveName, memberNamed, takesData } from "@cfs/drives";
import type { Census, Port, Ports } from "@cfs/engine";
import { rulesWithDevices } from "@cfs/namespace";
import type { DriveRecord, FragmentPlace } from "@cfs/namespace";
import type { Damage } from "@cfs/storage";
import type { NodeBook } from "../node-book.ts";
import { mustBeReadable, whyNeeded } from "./drive-removal.ts";
import type { NodeReports } from "./node-reports.ts";

/** A drive that comes or goes, and how far its fragments have followed. */
export interface MoveDetails {
  readonly driveId: string;
  readonly node: number;
  readonly kind: "remove" | "replace";
  /** Fragments that still lie on the drive, or lay there and are not yet elsewhere. */
  readonly remainingFragments: number;
  readonly totalFragments: number;
}

export interface ClusterDrivesParts {
  readonly engine: Ports<"shards" | "table" | "segments" | "overview" | "capacity">;
  readonly self: number;
  /** The drives of this node. */
  readonly driveSet: DriveSet;
  readonly reports: NodeReports;
  readonly calls: NodeCalls;
  readonly book: NodeBook;
  readonly isUp: (node: number) => boolean;
  /** Drives and nodes leave one after the other, because each check counts on the rest. */
  readonly turns: Serial;
  readonly clock: Clock;
  readonly logger: Logger;
}

const lookMs = 250;
const arrivalLooks = 40;
/** A new drive gets its journal files first. */
const openTimeoutMs = 100_000;
const damagedMax = 10_000;

function classNamed(text: string): string {
  try {
    return parseDriveClass(text);
  } catch (cause) {
    throw cause instanceof UsageError ? new CfsError("INVALID", cause.message, { cause }) : cause;
  }
}

/** What is gathered once for a list of thousands of drives. */
interface Survey {
  readonly census: Census;
  readonly spaces: ReadonlyMap<number, Port<"capacity">["report"]["drives"][number]>;
  readonly answering: ReadonlySet<number>;
}

export class ClusterDrives {
  readonly #parts: ClusterDrivesParts;
  /** By index: the drives whose fragments go elsewhere. */
  readonly #moves = new Map<number, Omit<MoveDetails, "remainingFragments">>();
  /** Places that were counted as damaged: many reads of one bad sector are one error. */
  readonly #damaged = new Set<string>();
  readonly #looks: Periodic;

  constructor(parts: ClusterDrivesParts) {
    this.#parts = parts;
    parts.engine.overview.onDamaged = (place, code) => this.#countError(place, code);
    this.#looks = new Periodic(parts, { intervalMs: lookMs, failure: "updating the table of drives failed" }, () => this.#look());
    this.#looks.start(0);
  }

  /** A scrub has found a fragment wrong. */
  noteDamage({ segment, fragment, reason }: Damage): void {
    const place = segment.places[fragment];
    if (place !== undefined) this.#countError(place, reason.code);
  }

  #countError(place: FragmentPlace, code: ErrorCode): void {
    const { engine, reports } = this.#parts;
    if (place.container === 0 || !["CORRUPT", "IO", "NOT_FOUND"].includes(code)) return;
    const key = `${place.drive}/${place.container}/${place.offsetBytes}`;
    if (this.#damaged.has(key)) return;
    if (this.#damaged.size >= damagedMax) this.#damaged.clear();
    this.#damaged.add(key);
    reports.noteError(engine.table.records[place.drive]?.id ?? "", code === "IO" ? "readErrors" : "checksumErrors");
  }

  get members(): readonly Member[] {
    const present = this.#parts.engine.table.records.filter(({ state }) => state !== "removed");
    const survey = this.#survey();
    return present.map((record) => this.#member(record, survey)).toSorted((one, other) => one.node - other.node);
  }

  #survey(): Survey {
    const { engine, reports } = this.#parts;
    const spaces = new Map(engine.capacity.report.drives.map((space) => [space.drive, space]));
    return { census: engine.overview.census, spaces, answering: new Set(reports.nodes) };
  }

  #member(record: DriveRecord, { census, spaces, answering }: Survey = this.#survey()): Member {
    const { reports } = this.#parts;
    const { index, id, node } = record;
    const reported = reports.of(node)?.drives.find(({ driveId }) => driveId === id) ?? blankDrive(id, node);
    const { totalBytes = 0, freeBytes = 0, reserveBytes = 0 } = spaces.get(index) ?? {};
    return {
      ...reported,
      ...this.#stateOf(record, reported, answering.has(node)),
      index,
      driveClass: record.driveClass ?? reported.driveClass,
      capacityBytes: totalBytes,
      usedBytes: totalBytes - freeBytes,
      reservedBytes: reserveBytes,
      fragmentBytes: census.loadOf(index).bytes,
    };
  }

  #stateOf({ index, node, state }: DriveRecord, reported: Drive, isAnswering: boolean): Pick<Drive, "state" | "reason"> {
    const { engine, isUp, reports } = this.#parts;
    const isBad = reported.state === "DRIVE_SUSPECT" || reported.state === "DRIVE_FAILED";
    if (isBad && !isAnswering && reports.hungNodes.includes(node)) return reported;
    // A new server at the address of a lost one answers for it, without its drives.
    const isDisplaced = !isUp(node) && reported.state === "DRIVE_UNKNOWN" && !engine.segments.isHere(index);
    if (isDisplaced || !isAnswering) return { state: "DRIVE_AWAY", reason: "its server does not answer" };
    if (reported.state === "DRIVE_FAILED" || reported.state === "DRIVE_MISSING") return reported;
    if (state === "draining") return { state: "DRIVE_DRAINING", reason: "its data is moved to the other drives" };
    if (engine.table.nodes[node - 1]?.state === "draining") return { state: "DRIVE_DRAINING", reason: "its server takes no data" };
    if (reported.state !== "DRIVE_UNKNOWN") return reported;
    return engine.segments.isHere(index)
      ? { state: "DRIVE_ONLINE", reason: "" }
      : { state: "DRIVE_MISSING", reason: "its server does not have it" };
  }

  get moves(): readonly MoveDetails[] {
    this.#findMoves();
    const { census } = this.#parts.engine.overview;
    return [...this.#moves].map(([index, move]) => {
      const remainingFragments = census.loadOf(index).fragments;
      return { ...move, remainingFragments, totalFragments: Math.max(move.totalFragments, remainingFragments) };
    });
  }

  /** Takes a directory into service. `node` may be 0 where there is only one. */
  add(node: number, path: string, device?: DeviceWish): Promise<Member> {
    const { engine, self, turns } = this.#parts;
    const nodes = engine.table.nodes.filter(({ state }) => state !== "removed");
    if (node === 0 && nodes.length > 1)
      throw new CfsError(
        "INVALID",
        `this cluster has ${nodes.length} servers; say which one has ${path}: --node NUMBER; see: cfs admin node list`,
      );
    return turns.run(() => this.#add(node === 0 ? self : node, path, device));
  }

  async #add(node: number, path: string, device: DeviceWish | undefined, driveClass?: string): Promise<Member> {
    const { engine, self, driveSet, calls, book, reports } = this.#parts;
    if (node !== self) book.node(node);
    if (device !== undefined && (engine.shards.map?.rulesVersion ?? 1) < rulesWithDevices)
      throw new CfsError("NOT_SUPPORTED", "raw devices need this release on all servers", {
        details: { next: "upgrade all servers first" },
      });
    const drive =
      node === self
        ? await driveSet.add(path, device)
        : (await calls.call(node, maintenanceService.openDrive, { path, node, ...(device && { device }) }, openTimeoutMs)).drive;
    if (drive === null) throw new CfsError("CORRUPT", `server ${node} has named no drive for ${path}`);
    const record = await book.enterDrive(drive.driveId, node, driveClass ?? drive.driveClass);
    // Its node may have entered it a moment before.
    await book.changeClasses(({ index }) => (index === record.index ? driveClass : undefined));
    await Promise.all([engine.table.follow(), reports.ask(node)]);
    // Another node shows its new drive with its next sign of life.
    for (let look = 0; look < arrivalLooks && !engine.segments.isHere(record.index); look++) {
      await pause(this.#parts.clock, lookMs);
    }
    await engine.capacity.refresh();
    return this.#member(engine.table.records[record.index] ?? record);
  }

  /** Changes no drive if one word is wrong. "auto" is the class that the kernel says. */
  async setClass(words: readonly string[], text: string): Promise<Member[]> {
    const { engine, book } = this.#parts;
    const [name, { members }] = [classNamed(text), this];
    if (words.length === 0) throw new CfsError("INVALID", "name at least one drive; see: cfs admin drive list");
    const classes = new Map<number, string>();
    for (const member of words.map((word) => memberNamed(members, word))) {
      const driveClass = name === "auto" ? this.#kernelClassOf(member.node, member.driveId) : name;
      if (driveClass === undefined)
        throw new CfsError(
          "NO_DEVICE",
          `no server has reported the class of ${driveName(member, members)}; bring it back, or name a class`,
        );
      classes.set(member.index, driveClass);
    }
    await book.changeClasses(({ index }) => classes.get(index));
    await engine.table.follow();
    return this.members.filter(({ index }) => classes.has(index));
  }

  #kernelClassOf(node: number, id: string): string | undefined {
    const driveClass = this.#parts.reports.of(node)?.drives.find(({ driveId }) => driveId === id)?.driveClass;
    return driveClass === "" ? undefined : driveClass;
  }

  /** The class of the drive, unless the kernel is known to say the same. */
  #chosenClassOf({ node, driveId, driveClass }: Member): string | undefined {
    return driveClass === "" || driveClass === this.#kernelClassOf(node, driveId) ? undefined : driveClass;
  }

  /**
   * Empties the drive and forgets it. With `force`, or when the drive is lost, forgets it at once
   * and rebuilds what it held. The work goes on in the background.
   */
  remove(word: string, force: boolean, wholeId: string = word): Promise<Member> {
    return this.#parts.turns.run(async () => {
      const gone = await this.#goneAlready(wholeId);
      if (gone !== undefined) return this.#member(gone);
      const { member, isHere } = await this.checkRemoval(word, force);
      await this.#leave(member, "remove", force || !isHere);
      return this.members.find(({ index }) => index === member.index) ?? member;
    });
  }

  /** `choose` gets a new census, and returns the id of a drive that may go. So does this. */
  drainChosen(choose: (census: Census) => string | null): Promise<string | null> {
    return this.#parts.turns.run(async () => {
      const driveId = choose(await this.#parts.engine.overview.current());
      if (driveId !== null) await this.#leave(memberNamed(this.members, driveId), "remove", false);
      return driveId;
    });
  }

  /** The record of a drive that an interrupted attempt of the same call has removed. */
  async #goneAlready(wholeId: string): Promise<DriveRecord | undefined> {
    const { engine, reports } = this.#parts;
    // A new coordinator knows neither the paths of the drives nor their moves yet.
    await Promise.all(reports.nodes.filter((node) => !reports.of(node)).map((node) => reports.ask(node)));
    this.#findMoves();
    return engine.table.records.find(({ id, state }) => id === wholeId && state === "removed");
  }

  /** Throws if the drive may not go. */
  async checkRemoval(word: string, force: boolean): Promise<{ readonly member: Member; readonly isHere: boolean }> {
    const { engine } = this.#parts;
    const census = await engine.overview.current();
    const { members } = this;
    const member = memberNamed(members, word);
    const name = driveName(member, members);
    if (!members.some((one) => one !== member && one.node === member.node && takesData(one)))
      throw new CfsError("INVALID", `the server of ${name} has no other healthy drive; add another first: cfs admin drive add DIR`);
    const isHere = engine.segments.isHere(member.index);
    const { problemCount } = engine.overview.damage;
    if (force && isHere && ((census.tolerance?.drives ?? 1) < 1 || problemCount > 0))
      throw new CfsError("INVALID", `${name} may hold the only copy of data; remove it without --force`);
    if (!force && !isHere) mustBeReadable(census, problemCount, name, `cfs admin drive remove --force ${word}`);
    const facts = { table: engine.segments.table, census, spaces: engine.capacity.report.drives };
    const why = force || !takesData(member) ? null : whyNeeded(facts, ({ index }) => index === member.index);
    if (why !== null) {
      const next =
        "add a drive first (cfs admin drive add DIR), replace this one (cfs admin drive replace), or accept less redundancy with --force";
      throw new CfsError("INVALID", `${why}; ${next}`);
    }
    return { member, isHere };
  }

  /**
   * Puts a new drive of the same node in the place of another. If the directory holds the very
   * drive that is to be replaced, that drive is back, and nothing moves.
   */
  replace(word: string, path: string, wholeId: string = word, device?: DeviceWish): Promise<Member> {
    const { engine, turns } = this.#parts;
    return turns.run(async () => {
      const gone = await this.#goneAlready(wholeId);
      const heir = this.members.find((one) => one.node === gone?.node && one.path === path);
      if (heir !== undefined) return heir;
      const member = memberNamed(this.members, word);
      if (takesData(member) && member.path === path)
        throw new CfsError("INVALID", `${path} is already in use as drive ${member.driveId}; choose another directory`);
      // An earlier attempt may have added the new drive, or have begun the move too.
      const present = this.members.find((one) => one.node === member.node && one.path === path && takesData(one));
      if (present !== undefined && this.#moves.has(member.index)) return present;
      if (this.#moves.has(member.index))
        throw new CfsError("BUSY", `drive ${member.driveId} is already being moved or rebuilt; see: cfs admin status`);
      if (present !== undefined && takesData(member)) {
        await this.#add(member.node, path, device);
        const facts = { table: engine.segments.table, census: await engine.overview.current(), spaces: engine.capacity.report.drives };
        const why = whyNeeded(facts, ({ index }) => index === member.index);
        if (why !== null) throw new CfsError("INVALID", `${path} is already a drive, and ${why}; choose an empty directory`);
      }
      const added = await this.#add(member.node, path, device, this.#chosenClassOf(member));
      if (added.driveId === member.driveId) return added;
      const { unreadableBytes, doubtfulBytes } = await engine.overview.current();
      const isLost = ["DRIVE_FAILED", "DRIVE_MISSING"].includes(member.state) && !engine.segments.isHere(member.index);
      // A lost drive that data may depend on stays in the table, so that it can come back.
      const mayBeNeeded = unreadableBytes + doubtfulBytes > 0 || engine.overview.damage.problemCount > 0;
      await this.#leave(member, "replace", isLost && !mayBeNeeded);
      return added;
    });
  }

  async #leave({ index, driveId, node }: Member, kind: MoveDetails["kind"], isAtOnce: boolean): Promise<void> {
    const totalFragments = this.#parts.engine.overview.census.loadOf(index).fragments;
    await this.#setState(index, isAtOnce ? "removed" : "draining");
    this.#moves.set(index, { driveId, node, kind, totalFragments });
  }

  async #setState(index: number, state: "draining" | "removed"): Promise<void> {
    const { book, engine, reports } = this.#parts;
    const { node } = await book.setDriveState(index, state);
    await Promise.all([engine.table.follow(), reports.ask(node)]);
  }

  /** Finds the moves that came with the removal of a node, or that an earlier term has begun. */
  #findMoves(): void {
    const { table, overview } = this.#parts.engine;
    for (const { index, id, node, state } of table.records) {
      const isGoing = state === "draining" || (state === "removed" && !overview.isEmpty(index));
      if (!isGoing || this.#moves.has(index)) continue;
      this.#moves.set(index, { driveId: id, node, kind: "remove", totalFragments: overview.census.loadOf(index).fragments });
    }
  }

  async #look(): Promise<void> {
    this.#findMoves();
    const { engine, book, reports, logger } = this.#parts;
    await book.changeClasses(({ id, node, driveClass }) => driveClass ?? this.#kernelClassOf(node, id));
    for (const { index, id, node, state } of engine.table.records) {
      if (!this.#moves.has(index) || !engine.overview.isEmpty(index)) continue;
      if (state === "draining") {
        if (reports.of(node)?.releasedIds.includes(id) !== true) continue;
        await this.#setState(index, "removed");
        logger.info("a drive is empty and was removed", { drive: id, node });
      }
      this.#moves.delete(index);
    }
  }

  async close(): Promise<void> {
    await this.#looks.close();
  }
}
