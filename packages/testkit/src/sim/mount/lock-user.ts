/** A program of one mount that takes a lock, keeps it for a while, and gives it back. */
import { CfsError, lockEndMax } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { LockRange } from "@cfs/vfs";

import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";
import type { LockWatch } from "./lock-watch.ts";
import type { Mounted } from "./mount-node.ts";
import { superuser } from "./mount-user.ts";
import type { Places } from "./mount-user.ts";

const readWrite = 0o2;
const thinkMeanUs = 30_000;

export interface LockUserParts {
  readonly sim: Simulation;
  readonly random: SimRandom;
  readonly watch: LockWatch;
  readonly places: Places;
  readonly keptMeanUs: number;
}

export class LockUser {
  isIdle = false;
  readonly #parts: LockUserParts;
  readonly #mount: Mounted;
  readonly #owner: string;
  #isStopped = false;

  constructor(parts: LockUserParts, mount: Mounted, number: number) {
    this.#parts = parts;
    this.#mount = mount;
    this.#owner = String(number).padStart(16, "0");
  }

  stop(): void {
    this.#isStopped = true;
  }

  async work(): Promise<void> {
    const { random, places, sim } = this.#parts;
    const { node } = this.#mount;
    while (!this.#isStopped) {
      await this.#pause(thinkMeanUs);
      if (this.#isStopped) break;
      const { lostCount } = this.#mount;
      try {
        await this.#lock(random.pick(places.files), this.#draw());
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        sim.note(node.process.id, "a lock fails", reason.message);
        if (this.#mount.lostCount === lostCount)
          throw new SafetyViolation("no errors", `a lock failed on mount ${node.process.id}: ${reason.message}`);
      }
    }
    this.isIdle = true;
  }

  #draw(): LockRange {
    const { random } = this.#parts;
    const type = random.chance(0.7) ? "write" : "read";
    const common = { type, owner: this.#owner, pid: 1 } as const;
    if (random.chance(0.6)) return { ...common, kind: "whole", begin: 0n, end: lockEndMax };
    const begin = random.below(10);
    return { ...common, kind: "range", begin: BigInt(begin), end: BigInt(begin + random.below(10)) };
  }

  async #lock(ino: InodeNumber, range: LockRange): Promise<void> {
    const { sim, watch, keptMeanUs } = this.#parts;
    const { vfs, session, node } = this.#mount;
    session.checkLeases();
    const { handle } = await vfs.open(ino, readWrite, superuser);
    // A mount that locks a file again and again gets its delegation.
    for (let left = this.#parts.random.pick([0, 0, 3]); left > 0; left--) {
      await vfs.lock(handle, range, true);
      await vfs.unlock(handle, range);
    }
    const suspensions = watch.suspensionsOf(session.clientId);
    await vfs.lock(handle, range, true);
    const seen = { clientId: session.clientId, ino, range, suspensions };
    sim.note(node.process.id, "has a lock", ino, range.kind, range.type, Number(range.begin), Number(range.end));
    watch.enter(seen);
    await this.#pause(keptMeanUs);
    if (watch.hasRival(seen) && (await this.#mayChange(handle))) watch.trusted(seen);
    watch.leave(seen);
    await vfs.unlock(handle, range);
    await vfs.release(handle);
  }

  /** A copy of no bytes passes all checks of a change, and changes nothing. */
  async #mayChange(handle: number): Promise<boolean> {
    this.#mount.session.checkLeases();
    try {
      await this.#mount.vfs.copyRange(handle, 0, handle, 0, 0, superuser);
      return true;
    } catch (reason) {
      if (reason instanceof CfsError && reason.code === "IO") return false;
      throw reason;
    }
  }

  #pause(meanUs: number): Promise<void> {
    const delayUs = this.#parts.random.exponential(meanUs);
    return new Promise((resolve) => this.#mount.node.process.after(delayUs, resolve));
  }
}
