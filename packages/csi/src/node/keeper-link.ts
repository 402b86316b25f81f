/**
 * The node's connection to its keeper, and to each next one.
 *
 * Invariant: the node alone decides who may leave. It never counts on a keeper that it has let go,
 * and it lets none go once it is leaving itself.
 */
import { once } from "node:events";
import { connect } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { isNobodyThere } from "@cfs/rpc";
import { openPeer, release } from "./keeper-messages.ts";
import type { HeldMount, KeeperMessage, Peer } from "./keeper-messages.ts";

const retryMs = 200;

export class KeeperLink {
  /**
   * What an earlier node has left with the keeper; the caller owns it. Empty only if the keeper
   * says so or does not run, because a mount that nobody holds is replaced.
   */
  readonly inherited: Promise<readonly HeldMount[]>;
  isLeaving = false;
  readonly #logger: Logger;
  #inherit: ((mounts: readonly HeldMount[]) => void) | null;
  #wanted: { readonly mounts: readonly HeldMount[]; readonly isNeeded: boolean } | null = null;
  #peer: Peer | null = null;
  /** The keeper has greeted, and may not leave. */
  #isCountedOn = false;
  #unansweredCount = 0;
  #isClosed = false;

  constructor(socketPath: string, logger: Logger) {
    const { promise, resolve } = Promise.withResolvers<readonly HeldMount[]>();
    [this.inherited, this.#inherit, this.#logger] = [promise, resolve, logger];
    this.#keepConnected(socketPath).catch((reason: unknown) =>
      logger.error("no keeper is sought any more", { reason: CfsError.from(reason).text }),
    );
  }

  /** A keeper has confirmed the last `hold`. */
  get isHeld(): boolean {
    return this.#isCountedOn && this.#wanted !== null && this.#unansweredCount === 0;
  }

  /** The caller keeps these descriptors open until its next call. */
  hold(mounts: readonly HeldMount[], isNeeded: boolean): void {
    this.#wanted = { mounts, isNeeded };
    this.#tell();
  }

  #tell(): void {
    if (!this.#isCountedOn || this.#wanted === null) return;
    this.#unansweredCount++;
    this.#peer?.send({ type: "hold", isNeeded: this.#wanted.isNeeded }, this.#wanted.mounts);
  }

  #take(mounts: readonly HeldMount[]): void {
    (this.#inherit ?? release)(mounts);
    this.#inherit = null;
  }

  #hear({ type }: KeeperMessage, mounts: readonly HeldMount[]): void {
    if (type !== "hello") release(mounts);
    if (type === "hello") {
      this.#take(mounts);
      [this.#isCountedOn, this.#unansweredCount] = [true, 0];
      this.#logger.info("a keeper is there");
      this.#tell();
    } else if (type === "holds") this.#unansweredCount--;
    else if (type === "leave" && !this.isLeaving && this.#wanted !== null) {
      this.#isCountedOn = false;
      this.#peer?.send({ type: "go" });
    }
  }

  async #keepConnected(socketPath: string): Promise<void> {
    for (let isTold = false; !this.#isClosed; await delay(retryMs)) {
      try {
        await this.#talk(socketPath);
        isTold = false;
      } catch (reason) {
        if (isNobodyThere(reason)) this.#take([]);
        const fields = { reason: CfsError.from(reason).text };
        if (!isTold) this.#logger.warn("no keeper answers, so the volumes would fail with this process; run cfs csi keeper", fields);
        isTold = true;
      }
    }
  }

  async #talk(socketPath: string): Promise<void> {
    const socket = connect(socketPath).pause();
    await once(socket, "connect");
    const ended = Promise.withResolvers<void>();
    const onEnd = (): void => {
      [this.#peer, this.#isCountedOn] = [null, false];
      ended.resolve();
    };
    this.#peer = openPeer(socket, { onMessage: (message, mounts) => this.#hear(message, mounts), onEnd });
    if (this.#peer === null) throw new CfsError("NOT_PERMITTED", `the process at ${socketPath} is not root's`);
    if (this.#isClosed) this.#peer.close();
    await ended.promise;
  }

  [Symbol.dispose](): void {
    this.#isClosed = true;
    this.#peer?.close();
  }
}
