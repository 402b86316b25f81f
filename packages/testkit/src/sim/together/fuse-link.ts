/** The FUSE device of a simulated mount, with the real session at its other end. */
import { errnoByCode, silentLogger } from "@cfs/core";
import { FuseSession } from "@cfs/fuse";
import { body, initBody, MemoryKernel, opcode } from "@cfs/fuse/testing";
import type { KernelReply } from "@cfs/fuse/testing";

import { SimClock } from "../engine/sim-clock.ts";
import type { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { SafetyViolation } from "../violation.ts";

/** A request or a notification takes so long to reach the other side. */
const switchUs = 20;
/** Above the highest number that Linux gives, so /proc never knows it. */
const threadId = 5_000_000;
export const requestBytesMax: number = 1 << 20;

/** A number with its width in bytes, a name, or bytes. */
type Field = readonly [4 | 8, number | bigint] | string | Uint8Array;

/** A system call has failed. */
export class CallError extends Error {
  /** The first code of cfs with that errno. */
  readonly code: string;

  constructor(errno: number, request = "the check of a name") {
    const code = Object.entries(errnoByCode).find(([, number]) => number === errno)?.[0] ?? `errno ${errno}`;
    super(`${request} has failed with ${code}`);
    this.code = code;
  }
}

export interface KernelSide {
  /** Resolves when the kernel has acted on the message. */
  take(notification: Buffer, endsAtLock: boolean): Promise<void>;
  readonly isWalkingPath: boolean;
  readonly isCheckingRights: boolean;
}

export class FuseLink extends MemoryKernel {
  readonly session: FuseSession;
  readonly #mounted: Mounted;
  readonly #kernel: KernelSide;
  readonly #waiting = new Map<number, (reply: KernelReply) => void>();
  #unique = 0;

  constructor(sim: Simulation, mounted: Mounted, kernel: KernelSide) {
    super(1, requestBytesMax);
    this.#mounted = mounted;
    this.#kernel = kernel;
    const error = (text: string, fields = {}): void => sim.fail(new SafetyViolation("no errors", `${text} ${JSON.stringify(fields)}`));
    this.session = new FuseSession(
      { vfs: mounted.vfs, device: this, clock: new SimClock(mounted.node.process, sim.queue), logger: { ...silentLogger, error } },
      {
        beforeRequests: () => mounted.session.checkLeases(),
        isWalkingPath: () => kernel.isWalkingPath,
        isCheckingRights: () => kernel.isCheckingRights,
        nextTurn: () => this.pass(0),
        seesThreads: true,
        kernelRelease: "6.18",
        pageBytes: 4096,
      },
    );
    this.session.start();
    this.send({ opcode: opcode.init, unique: ++this.#unique, body: initBody });
  }

  /** Never resolves if this life of the mount ends before. */
  pass(delayUs: number): Promise<void> {
    return new Promise((resolve) => this.#after(delayUs, resolve));
  }

  /** Rejects with a CallError. */
  async ask(name: keyof typeof opcode, nodeid: bigint, ...fields: readonly Field[]): Promise<Buffer> {
    this.tell(name, nodeid, ...fields);
    const reply = await new Promise<KernelReply>((resolve) => this.#waiting.set(this.#unique, resolve));
    if (reply.error !== 0) throw new CallError(-reply.error, `${name} of ${nodeid}`);
    return reply.body;
  }

  /** Nobody waits for the answer. */
  tell(name: keyof typeof opcode, nodeid: bigint, ...fields: readonly Field[]): void {
    const request = { opcode: opcode[name], unique: ++this.#unique, nodeid, pid: threadId, body: body(...fields) };
    this.#after(switchUs, () => this.send(request));
  }

  override flush(count: number, parts: readonly Uint8Array[]): number {
    const failureCount = super.flush(count, parts);
    for (const reply of this.replies.splice(0)) {
      this.#waiting.get(reply.unique)?.(reply);
      this.#waiting.delete(reply.unique);
    }
    return failureCount;
  }

  override async notify(messages: Uint8Array, lane?: "apart" | "unlessLocked"): Promise<readonly number[]> {
    const all = Buffer.from(messages);
    const results: number[] = [];
    await this.pass(switchUs);
    for (let at = 0; at < all.length; at += all.readUInt32LE(at)) {
      await this.#kernel.take(all.subarray(at, at + all.readUInt32LE(at)), lane === "unlessLocked");
      results.push(0);
    }
    return results;
  }

  #after(delayUs: number, run: () => void): void {
    const { node, life } = this.#mounted;
    if (node.process.life === life) node.process.after(delayUs, run);
  }
}
