/**
 * The last command of a session while it is an unlink that the reap of its file can join. A kernel
 * forgets a file right after the unlink, so most deletes need one command.
 *
 * The kept record stays a plain unlink. If the next process has to send that, the server asks it
 * about the file (orphan-reviews.ts).
 * Invariant: it ends before any later command or request leaves. After that it never changes.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Unlink } from "@cfs/namespace";
import type { OpenUnlink } from "@cfs/vfs";
import { growthMs } from "./growing-write.ts";
import { commandFrame } from "./unsettled-commands.ts";
import type { UnsettledCommand } from "./unsettled-commands.ts";

export interface GrowingUnlinkParts {
  readonly clock: Pick<Clock, "after">;
  /** Gets the command when it has ended. */
  readonly onEnded: (command: Unlink) => void;
}

export class GrowingUnlink implements OpenUnlink {
  readonly ino: InodeNumber;
  readonly #parts: GrowingUnlinkParts;
  readonly #unsettled: UnsettledCommand;
  readonly #cancelWait: () => void;
  #command: Unlink;

  constructor(parts: GrowingUnlinkParts, unsettled: UnsettledCommand, command: Unlink, ino: InodeNumber) {
    this.ino = ino;
    this.#parts = parts;
    this.#unsettled = unsettled;
    this.#command = command;
    this.#cancelWait = parts.clock.after(growthMs, () => this.end());
  }

  reap(): void {
    this.#command = { ...this.#command, reaps: this.ino };
    this.#unsettled.frame = commandFrame(this.#unsettled.seq, this.#command, []);
    this.end();
  }

  /** To be called once. */
  end(): void {
    this.#cancelWait();
    this.#parts.onEnded(this.#command);
  }
}
