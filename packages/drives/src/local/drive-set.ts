/**
 * The drives of this node, whether it serves or not: which are in service, which have failed, and
 * which leave.
 *
 * A drive serves three things: fragments, copies of the journal, and copies of the state. All three
 * are notified here of whatever happens to it. The coordinator decides which drives leave
 * (cluster-drives.ts). A drive that failed comes back by itself when it works again
 * (drive-return.ts).
 */
import { resolve as resolvePath } from "node:path";
import type { Drive as ShownDrive, ReportRequest } from "@cfs/api";
import { CfsError, Serial, waitAtMost } from "@cfs/core";
import type { Clock, ClusterId, Logger, NodeId, Random, SteadyClock } from "@cfs/core";
import type { FileGroupLog } from "@cfs/replication";
import { Drive } from "@cfs/storage";
import type { AbandonableIo, DeviceWish, DriveKeys, DriveOwner, DriveParts, MirroredKv, NodeContainers } from "@cfs/storage";
import { CopyKeeper } from "../state/copy-keeper.ts";
import type { CopyPlan } from "../state/copy-plan.ts";
import { StateCopies } from "../state/state-copies.ts";
import { DriveHealth } from "./drive-health.ts";
import { blankDrive, deviceOf, lastDeviceAt, lossOn } from "./drive-record.ts";
import { readRegistry, writeRegistry } from "./drive-registry.ts";
import type { RegisteredDrive, DriveRegistry } from "./drive-registry.ts";
import { DriveReturn } from "./drive-return.ts";
import type { LostDrive } from "./drive-return.ts";
import { siteOf } from "./drive-site.ts";
import type { DriveSite } from "./drive-site.ts";
import { DriveWatch } from "./drive-watch.ts";
import { mustBePrivate, notItsDevice, openOrFormat } from "./new-drives.ts";

/** The list of drives is a hint: nobody waits longer for a drive that hangs. */
const registryWaitMs = 3_000;
const closeWaitMs = 5_000;
/**
 * A drive that hangs while it is taken into service must not hold up what is asked of the others.
 */
const takeTimeoutMs = 30_000;

export interface DriveSetParts {
  readonly log: FileGroupLog;
  /** Copies the secrets and the audit log of this node to drives that lack them. */
  readonly spreadTrust: () => Promise<void>;
  readonly hasSecrets: () => boolean;
  readonly store: MirroredKv;
  /** By which log and store were opened. */
  readonly plan: CopyPlan;
  /** The node cannot go on. */
  readonly onFailed: (reason: CfsError) => void;
  /** `add` waits for it. Never rejects. */
  readonly onAdded: () => Promise<void>;
  /** Keeps a copy for a start that finds none of the drives that it names. Never rejects. */
  readonly onRegistry: (registry: DriveRegistry) => Promise<void>;
  /** Drives that fail are given up there. */
  readonly io: AbandonableIo;
  readonly keys: DriveKeys;
  readonly containers: NodeContainers;
  readonly clock: Clock;
  /** By which log and state judge their copies; it stands still while no drive answers. */
  readonly driveClock: SteadyClock;
  readonly random: Random;
  readonly logger: Logger;
  /**
   * Drives that are open; this set adds to it and takes from it, and whoever measures capacity
   * looks at it.
   */
  readonly open: Drive[];
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** Its number in the table of nodes. */
  readonly nodeNumber: number;
  /** Why a drive that was named could not be opened, by path. */
  readonly unusable: readonly { readonly path: string; readonly reason: string }[];
}

export interface DrivePresence {
  /** In service. */
  readonly count: number;
  /** Of this node and not there: where they were last seen. */
  readonly missing: readonly string[];
}

interface Member {
  readonly driveId: string;
  /** Where it is or was last seen. */
  path: string;
  /** Null when it is not in service. */
  drive: Drive | null;
  /** Why it is not in service. */
  outage: Pick<ShownDrive, "state" | "reason">;
  /** released: journal and state are on other drives now. */
  exit: "stays" | "leaves" | "released";
  health: DriveHealth;
  site?: DriveSite;
  /** Where its raw device is, or was last seen. */
  devicePath: string | undefined;
  readonly errors: { readErrors: number; writeErrors: number; checksumErrors: number };
}

function newMember(driveId: string, path: string, drive: Drive | null, reason = "", lastDevicePath?: string): Member {
  const errors = { readErrors: 0, writeErrors: 0, checksumErrors: 0 };
  const devicePath = drive?.device?.facts.path ?? lastDevicePath;
  return { driveId, path, drive, devicePath, outage: { state: "DRIVE_MISSING", reason }, exit: "stays", health: new DriveHealth(), errors };
}

export class DriveSet {
  readonly #parts: DriveSetParts;
  readonly #members: Member[] = [];
  readonly #watch: DriveWatch;
  readonly #return: DriveReturn;
  readonly #stateCopies: StateCopies;
  readonly copies: CopyKeeper;
  #removed: RegisteredDrive[] = [];
  #registrySequence = 0;
  #noteHome: string | undefined;
  readonly #registryWrites: Serial = new Serial();
  readonly #turns: Serial = new Serial();
  readonly #background: Set<Promise<unknown>> = new Set();
  #isClosed = false;
  /** Is notified when a drive has come into service or has left it. */
  onChange: (() => void) | null = null;

  private constructor(parts: DriveSetParts) {
    this.#parts = parts;
    this.#watch = new DriveWatch({
      ...parts,
      drives: () => [...parts.open],
      write: () => this.#pendingWrite(),
      onFailed: (drive, reason) => this.fail(drive.driveId, reason),
      onProbed: ({ driveId }, tookMs) => {
        this.#judge(driveId, ({ health }, nowMs) => health.noteProbe(nowMs, tookMs));
        this.#inBackground("copying the state to a drive that was full", () => this.#stateCopies.retry());
      },
    });
    this.#return = new DriveReturn({
      ...parts,
      io: parts.io.below,
      lost: () => this.#lost(),
      bringBack: (lost) => this.#inTurn(() => this.#bringBack(lost)),
    });
    const isOk = (drive: Drive): boolean => this.#member(drive.driveId)?.exit === "stays";
    this.#stateCopies = new StateCopies({ ...parts, drives: () => parts.open.filter(isOk), copyCount: () => this.copies.plan.copyCount });
    const isWell = (driveId: string): boolean => this.#member(driveId)?.health.verdict(parts.clock.monotonicMs()).state === "ok";
    const record = async (): Promise<boolean> => !this.#isClosed && this.#writeRegistry();
    this.copies = new CopyKeeper({ ...parts, stateCopies: this.#stateCopies, isWell, record }, parts.plan);
  }

  /** What log and state wait for: another name as soon as they get on. */
  #pendingWrite(): string | null {
    const { log, store } = this.#parts;
    const { pendingBytes, durableIndex } = log.statistics.journal;
    return pendingBytes > 0 || store.isWriting ? `${durableIndex} ${store.batchNumber}` : null;
  }

  static async open(parts: DriveSetParts): Promise<DriveSet> {
    const set = new DriveSet(parts);
    const registry = await set.#readRegistry();
    for (const member of set.#members) if (member.drive !== null) member.site = await siteOf(member.drive);
    // Where it says the same as before, the start does not wait until every drive has it again.
    if (JSON.stringify(registry?.drives) === JSON.stringify(set.#registeredDrives())) {
      set.#inBackground("writing the drive registry", () => set.#writeRegistry());
    } else await set.#writeRegistry();
    set.#inBackground("copying the journal to other drives", () => parts.log.protect());
    set.#inBackground("replacing copies of the state that did not open", () => set.#stateCopies.refill());
    set.#watch.start();
    set.#return.start();
    return set;
  }

  async #readRegistry(): Promise<DriveRegistry | null> {
    const { open, nodeId, unusable } = this.#parts;
    const registry = await readRegistry(
      open.map(({ path }) => path),
      nodeId,
    );
    this.#registrySequence = registry?.sequence ?? 0;
    this.#noteHome = registry?.noteHome;
    this.#removed = (registry?.drives ?? []).filter(({ state }) => state === "removed");
    for (const { driveId, path, state, devicePath } of registry?.drives ?? []) {
      if (state === "removed") continue;
      const drive = open.find((one) => one.driveId === driveId) ?? null;
      const reason = unusable.find((one) => one.path === path)?.reason ?? "it was missing when the server started";
      this.#members.push(newMember(driveId, drive?.path ?? path, drive, reason, devicePath));
    }
    for (const drive of open)
      if (this.#member(drive.driveId) === undefined) this.#members.push(newMember(drive.driveId, drive.path, drive));
    return registry;
  }

  #member(driveId: string): Member | undefined {
    return this.#members.find((one) => one.driveId === driveId);
  }

  get presence(): DrivePresence {
    const missing = this.#members.filter(({ drive }) => drive === null);
    return { count: this.#members.length - missing.length, missing: missing.map(({ path }) => path) };
  }

  /** For how long no drive has answered; null while one does. */
  get silentMs(): number | null {
    return this.#watch.silentMs;
  }

  /** Leaving drives that this node does not need any more. */
  get releasedIds(): readonly string[] {
    return this.#members.filter(({ exit, drive }) => exit === "released" || drive === null).map(({ driveId }) => driveId);
  }

  /** With the classes that the kernel gives them. */
  list(): ShownDrive[] {
    return this.#members.map((member) => this.#shown(member));
  }

  #shown({ driveId, path, drive, outage, health, errors, site, devicePath }: Member): ShownDrive {
    const { driveClass = "", fileSystem = 0 } = site ?? {};
    const device = drive === null ? lastDeviceAt(devicePath) : deviceOf(drive, fileSystem);
    const { state, reason } = lossOn(drive) ?? health.verdict(this.#parts.clock.monotonicMs());
    const shown: Member["outage"] = drive === null ? outage : { state: state === "ok" ? "DRIVE_ONLINE" : "DRIVE_SUSPECT", reason };
    return { ...blankDrive(driveId, this.#parts.nodeNumber), path, driveClass, ...errors, ...shown, ...device };
  }

  /** Takes over what the coordinator knows. Safe to repeat. */
  async follow(request: ReportRequest): Promise<void> {
    if (this.#isClosed) return;
    const { leavingIds, removedIds, errors } = request;
    for (const { driveId, readErrors, checksumErrors } of errors) {
      this.#judge(driveId, (member, nowMs) => {
        member.errors.readErrors += readErrors;
        member.errors.checksumErrors += checksumErrors;
        member.health.noteErrors(nowMs, readErrors, checksumErrors);
      });
    }
    for (const member of this.#members) {
      if (member.exit !== "stays" || !leavingIds.includes(member.driveId) || this.copies.plan.homeIds.includes(member.driveId)) continue;
      member.exit = "leaves";
      this.#inBackground("moving journal and state off a drive", () => this.#inTurn(() => this.#release(member)));
    }
    const removed = this.#members.filter((member) => removedIds.includes(member.driveId) && !this.#isLastHome(member));
    for (const member of removed) {
      const { driveId, path } = member;
      this.#members.splice(this.#members.indexOf(member), 1);
      this.#removed.push({ driveId, path, state: "removed" });
      this.#takeOut(member, new CfsError("NO_DEVICE", `drive ${driveId} was removed`));
    }
    this.#inBackground("moving journal and state", () => this.copies.follow(request));
    if (removed.length > 0) await this.#writeRegistry();
  }

  #isLastHome({ drive }: Member): boolean {
    return drive !== null && this.copies.isLastHome(drive);
  }

  /**
   * A drive that answers fails only while another one is well: otherwise the machine is suspect.
   */
  #judge(driveId: string, note: (member: Member, nowMs: number) => void): void {
    const member = this.#member(driveId);
    if (member === undefined || member.drive === null) return;
    const nowMs = this.#parts.clock.monotonicMs();
    const wasOk = member.health.verdict(nowMs).state === "ok";
    note(member, nowMs);
    const { state, reason } = member.health.verdict(nowMs);
    if (wasOk && state !== "ok") this.#parts.logger.warn("a drive is suspect", { drive: driveId, path: member.path, reason });
    const isWell = (one: Member): boolean => one.exit === "stays" && this.#shown(one).state === "DRIVE_ONLINE";
    if (state === "failed" && this.#members.some(isWell) && !this.#isLastHome(member)) this.fail(driveId, new CfsError("IO", reason));
  }

  /** The journal or a fragment could not be written to the drive. */
  writeFailed(driveId: string, reason: CfsError): void {
    const member = this.#member(driveId);
    // The journal also reports the drives that this set has taken from it.
    if (member === undefined || member.drive === null || member.exit !== "stays") return;
    member.errors.writeErrors++;
    this.fail(driveId, reason);
  }

  /**
   * The drive is not used any more: something that counts went wrong with it. Known failures are
   * not told twice.
   */
  fail(driveId: string, reason: CfsError): void {
    const member = this.#member(driveId);
    if (member === undefined || member.drive === null || this.#isClosed) return;
    const message = reason.text;
    this.#parts.logger.error("a drive failed", { drive: driveId, path: member.path, reason: message });
    member.outage = { state: "DRIVE_FAILED", reason: message };
    this.#return.noteFailure(driveId);
    const isFatal = this.#isLastHome(member);
    this.#takeOut(member, reason);
    if (isFatal)
      this.#parts.onFailed(new CfsError("IO", `${member.path} had the only copy of journal and state, and has failed: ${message}`));
  }

  /** Makes the copies of journal and state that are missing. */
  async #protect(): Promise<void> {
    await this.#stateCopies.refill();
    await this.#parts.log.protect();
  }

  /** Out of service for fragments, journal and state at once. */
  #takeOut(member: Member, reason: CfsError): void {
    const { log, store, open, io, containers } = this.#parts;
    const { drive } = member;
    if (drive === null) return;
    member.drive = null;
    const at = open.indexOf(drive);
    if (at >= 0) open.splice(at, 1);
    log.dropDrive(member.driveId, reason);
    store.dropMember(drive.statePath, reason);
    io.abandon(drive.path, reason);
    this.#inBackground("closing a drive", () => containers.release(member.driveId));
    drive.close();
    this.onChange?.();
    this.#inBackground("copying journal and state to other drives", () => this.#protect());
  }

  /** A copy of the state could not go on: it is made anew. */
  stateFailed(directory: string): void {
    if (!this.#isClosed) this.#inBackground("replacing a copy of the state", () => this.#stateCopies.failed(directory));
  }

  #lost(): LostDrive[] {
    return this.#members.filter(({ drive }) => drive === null);
  }

  async #bringBack({ driveId, path }: LostDrive): Promise<void> {
    if (!this.#lost().some((lost) => lost.driveId === driveId)) return;
    await this.#take(path, async (parts, owner) => {
      const drive = await Drive.open(parts, path, owner);
      if (drive.driveId === driveId) return drive;
      drive.close();
      throw new CfsError("NO_DEVICE", `${path} is drive ${drive.driveId} now`);
    });
  }

  /**
   * Takes a directory into service: a new drive in an empty one, or a drive of this node that came
   * back.
   */
  async add(path: string, device?: DeviceWish): Promise<ShownDrive> {
    const shown = await this.#inTurn(async () => this.#shown(await this.#add(resolvePath(path), device)));
    await this.#parts.onAdded();
    return shown;
  }

  async #add(path: string, device?: DeviceWish): Promise<Member> {
    const known = this.#members.find(({ drive }) => drive?.path === path);
    if (known?.drive && device && device.path !== known.drive.identity.device?.path) throw notItsDevice(path, known.drive.identity);
    // A command that stopped halfway is given again.
    if (known?.exit === "stays") return known;
    if (known !== undefined)
      throw new CfsError("EXISTS", `${path} is a drive already, and gives its data to the others`, {
        details: { next: "it needs no command; keep it in place until it has left; see: cfs admin status" },
      });
    if (this.#parts.hasSecrets()) await mustBePrivate([path]);
    const removedIds = this.#removed.map(({ driveId }) => driveId);
    return this.#take(path, (parts, owner) => openOrFormat(parts, path, owner, removedIds, device));
  }

  /** Opens a drive and uses it; where one failed before, its directory works again. */
  async #take(path: string, open: (parts: DriveParts, owner: DriveOwner) => Promise<Drive>): Promise<Member> {
    const { io, keys, clock, random, clusterId, nodeId, nodeNumber: node, driveClock } = this.#parts;
    io.restore(path);
    const cancel = driveClock.after(takeTimeoutMs, () => io.abandon(path, new CfsError("TIMED_OUT", `${path} does not answer any more`)));
    try {
      return await this.#serve(await open({ io, keys, clock, random }, { clusterId, nodeId, node }));
    } catch (reason) {
      if (this.#members.some((member) => member.drive === null && member.path === path)) io.abandon(path, CfsError.from(reason));
      else io.restore(path);
      throw reason;
    } finally {
      cancel();
    }
  }

  /** Uses the drive for everything, and brings it up to date in the background. */
  async #serve(drive: Drive): Promise<Member> {
    const { open, keys, log, containers, logger, spreadTrust } = this.#parts;
    const { driveId, path } = drive;
    const site = await siteOf(drive);
    try {
      await keys.admit(drive);
      await containers.open(driveId, path);
      await log.addDrive({ driveId, path });
    } catch (reason) {
      log.dropDrive(driveId, CfsError.from(reason));
      await containers.release(driveId);
      drive.close();
      throw reason;
    }
    const known = this.#member(driveId);
    const member = known ?? newMember(driveId, path, drive);
    if (known === undefined) this.#members.push(member);
    Object.assign(member, {
      path,
      drive,
      site,
      devicePath: drive.device?.facts.path,
      exit: "stays",
      health: new DriveHealth(),
    } satisfies Partial<Member>);
    open.push(drive);
    this.onChange?.();
    await this.#writeRegistry();
    logger.info(known === undefined ? "a drive was added" : "a drive is back in service", { drive: driveId, path });
    this.#inBackground("bringing a drive up to date", async () => {
      await spreadTrust();
      await this.#stateCopies.welcome(drive.statePath);
      await log.protect();
    });
    return member;
  }

  /** The drive may have the only copies, so the other drives get theirs first. */
  async #release(member: Member): Promise<void> {
    const { log, store, spreadTrust } = this.#parts;
    const { drive, driveId } = member;
    if (drive === null) return;
    try {
      await spreadTrust();
      await this.#protect();
      const isOnlyCopy = log.files().some(({ driveIds }) => driveIds.length === 1 && driveIds[0] === driveId);
      if (isOnlyCopy || !(await store.canSpare(drive.statePath))) return;
      const reason = new CfsError("NO_DEVICE", `drive ${driveId} is being removed`);
      log.dropDrive(driveId, reason);
      store.dropMember(drive.statePath, reason);
      await this.#protect();
      member.exit = "released";
    } finally {
      // The next report tries again.
      if (member.exit === "leaves") member.exit = "stays";
    }
  }

  /** After every change of the members, for the next start. */
  #writeRegistry(): Promise<boolean> {
    // One after the other, or the older list could be the one that stays.
    return this.#registryWrites.run(() => this.#writeRegistryOnce());
  }

  async #writeRegistryOnce(): Promise<boolean> {
    const { open, nodeId, clock, logger } = this.#parts;
    const registry = { sequence: ++this.#registrySequence, nodeId, drives: this.#registeredDrives(), plan: this.copies.plan };
    const [paths, noteHome] = [open.map(({ path }) => path), this.#noteHome];
    let isWritten = false;
    const writing = writeRegistry(paths, { ...registry, noteHome }, logger).then((isEverywhere) => (isWritten = isEverywhere));
    await Promise.all([waitAtMost(clock, registryWaitMs, writing), waitAtMost(clock, registryWaitMs, this.#parts.onRegistry(registry))]);
    return isWritten;
  }

  #registeredDrives(): RegisteredDrive[] {
    return [
      ...this.#members.map(({ driveId, path, devicePath }): RegisteredDrive => ({ driveId, path, state: "member", devicePath })),
      ...this.#removed,
    ];
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    return this.#turns.run(() => {
      if (this.#isClosed) throw new CfsError("UNREACHABLE", "the server is stopping");
      return work();
    });
  }

  #inBackground(what: string, work: () => Promise<unknown>): void {
    const task = work()
      .catch((reason: unknown) => {
        if (!this.#isClosed) this.#parts.logger.error("background work on drives failed", { what, reason: CfsError.from(reason).message });
      })
      .finally(() => this.#background.delete(task));
    this.#background.add(task);
  }

  /** What is under way continues after the next start. The drives stay open. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#stateCopies.close();
    // What waits for a failed drive that hangs may never end.
    await waitAtMost(
      this.#parts.clock,
      closeWaitMs,
      Promise.all([this.#watch.close(), this.#return.close(), this.#turns.ended(), ...this.#background]),
    );
  }
}
