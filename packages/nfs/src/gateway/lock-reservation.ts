/**
 * Tells the cluster on which files the clients of a service have locks. The cluster keeps these
 * files for the next gateway of the service (reserved-locks.ts of the package session).
 *
 * Invariant: a file is durably reserved before a client gets a lock on it. Each start of a service
 * writes an attribute of its own, and removes only earlier ones. So a gateway that has been
 * replaced cannot undo the reservation of its successor.
 */
import { CfsError, Serial, unless } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { decodeReservation, encodeReservation, reservationPrefix, reservedFilesMax } from "@cfs/session";
import type { Reservation } from "@cfs/session";
import type { LockKeeper, LockedFiles } from "../locks/grace.ts";
import { isLive } from "../shares/browsing-tree.ts";
import { superuser } from "../shares/file-tree.ts";
import type { FileId } from "../shares/file-tree.ts";
import { inoOf } from "../shares/vfs-tree.ts";
import { exclusiveLock } from "./meeting-place.ts";
import type { MeetingPlace } from "./meeting-place.ts";

export interface ReservationOptions {
  readonly service: string;
  readonly startCount: number;
  /** For so long after the end of this gateway, another one can take over. */
  readonly keepSeconds: number;
}

type Files = Reservation["files"];

const renewSeconds = 10;
/** For the difference between the clocks of gateways and servers. */
const marginSeconds = 10;

function unionOf(lists: readonly Files[]): Files {
  const files = new Set(lists.flatMap((list) => (list === "all" ? [] : list)));
  return lists.includes("all") || files.size > reservedFilesMax ? "all" : [...files];
}

function has(files: Files, ino: InodeNumber): boolean {
  return files === "all" || files.includes(ino);
}

export class LockReservation implements LockKeeper {
  readonly #place: MeetingPlace;
  readonly #clock: Pick<Clock, "wallTime">;
  readonly #options: ReservationOptions;
  readonly #prefix: string;
  readonly #writes = new Serial();
  /** What the cluster has. Null during a write, and after a failed one. */
  #written: (Reservation & { readonly atSec: number }) | null = null;
  /** The files of the gateway before, until the grace period ends. */
  #inherited: Files = [];

  constructor(place: MeetingPlace, clock: Pick<Clock, "wallTime">, options: ReservationOptions) {
    this.#place = place;
    this.#clock = clock;
    this.#options = options;
    this.#prefix = `${reservationPrefix}${options.service}/`;
    place.files.repeated.add(place.folder);
  }

  /** Calls `onLapsed` if others may have had the locks, before it removes the evidence of that. */
  async inherit(onLapsed: () => Promise<void>): Promise<void> {
    const values = await Promise.all((await this.#earlierNames()).map((name) => this.#read(name)));
    const earlier = values.flatMap((value) => (value && decodeReservation(value)) ?? []);
    const isKept = (): boolean => earlier.some(({ untilSec }) => this.#clock.wallTime().sec + marginSeconds < untilSec);
    if (isKept()) {
      this.#inherited = unionOf(earlier.map(({ files }) => files));
      await this.#write(this.#inherited, true);
    }
    // The write may have waited for long.
    if (earlier.length > 0 && !isKept()) await onLapsed();
    // A test takes the locks of a suspended session. Its gateway must not come back with them.
    if (this.#inherited !== "all")
      await Promise.all(this.#inherited.map((ino) => this.#place.remote.testLock(exclusiveLock("range", ino))));
  }

  async keep(locked: LockedFiles, added?: FileId): Promise<void> {
    if (this.#isEnough(locked, added)) return;
    await this.#writes.run(async () => {
      if (this.#isEnough(locked, added)) return;
      if (!locked.isChangingHands) this.#inherited = [];
      await this.#write(unionOf([this.#inherited, locked.fileIds.filter(isLive).map(inoOf)]), locked.isChangingHands);
      for (const name of await this.#earlierNames()) await this.#remove(name);
    });
  }

  #isEnough({ isChangingHands }: LockedFiles, added: FileId | undefined): boolean {
    const written = this.#written;
    if (written?.session !== this.#place.remote.clientId || written.isChangingHands !== isChangingHands) return false;
    if (Math.abs(this.#clock.wallTime().sec - written.atSec) >= renewSeconds) return false;
    return added === undefined || !isLive(added) || has(written.files, inoOf(added));
  }

  async #write(files: Files, isChangingHands: boolean): Promise<void> {
    const {
      files: { vfs },
      folder,
      remote,
    } = this.#place;
    const [name, atSec] = [this.#prefix + this.#options.startCount, this.#clock.wallTime().sec];
    const untilSec = atSec + renewSeconds + this.#options.keepSeconds + marginSeconds;
    const reservation = { session: remote.clientId, isChangingHands, untilSec, files, atSec };
    this.#written = null;
    if (files !== "all" && files.length === 0) await this.#remove(name);
    else {
      const value = encodeReservation(reservation);
      await vfs.setXattr(folder, name, value, 0, false, superuser);
      await vfs.whenDurable(folder);
      // After an outage the change may have been dropped.
      const stored = await this.#read(name);
      if (stored === null || Buffer.compare(stored, value) !== 0) throw new CfsError("AGAIN", "the cluster has not reserved the locks");
      await this.#spread();
    }
    this.#written = reservation;
  }

  #read(name: string): Promise<Uint8Array | null> {
    return unless(["NO_DATA"], () => this.#place.files.vfs.getXattr(this.#place.folder, name));
  }

  /** It reads first, so that an idle gateway takes no lease from the others. */
  async #remove(name: string): Promise<void> {
    const { files, folder } = this.#place;
    if ((await this.#read(name)) === null) return;
    await unless(["NO_DATA"], () => files.vfs.removeXattr(folder, name, superuser));
    await files.vfs.whenDurable(folder);
    await this.#spread();
  }

  /** The coordinator answers this test when all nodes have the reservations. */
  #spread(): Promise<unknown> {
    return this.#place.remote.testLock(exclusiveLock("range", this.#place.folder));
  }

  async #earlierNames(): Promise<string[]> {
    const names = await this.#place.files.vfs.listXattr(this.#place.folder, superuser);
    return names.filter((name) => name.startsWith(this.#prefix) && Number(name.slice(this.#prefix.length)) < this.#options.startCount);
  }
}
