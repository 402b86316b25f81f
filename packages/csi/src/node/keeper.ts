/**
 * `cfs csi keeper`: holds the descriptors of a node's mounts, so that they outlive the node's pod.
 * It never reads them (docs/internals/hand-over.md).
 *
 * Invariant: while pods need a mount, it leaves only with the permission of a node.
 */
import { once } from "node:events";
import { closeSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import type { Socket } from "node:net";
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { listenOn } from "@cfs/rpc";
import { openPeer, release } from "./keeper-messages.ts";
import type { HeldMount, KeeperMessage, Peer } from "./keeper-messages.ts";
import { openStateDirectory, takeRole } from "./state-directory.ts";

export interface KeeperOptions {
  readonly stateDirectory: string;
  readonly logger: Logger;
  /** Asks it to leave. */
  readonly signal: AbortSignal;
  readonly onReady: (socketPath: string) => void;
}

class Keeper {
  readonly #logger: Logger;
  readonly #left = Promise.withResolvers<void>();
  #mounts: readonly HeldMount[] = [];
  #node: Peer | null = null;
  #isNeeded = false;
  #isLeaving = false;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Only one node runs at a time, so an earlier connection is dead. */
  accept(socket: Socket): void {
    const node: Peer | null = openPeer(socket, {
      onMessage: (message, mounts) => this.#hear(message, mounts),
      onEnd: () => (this.#node === node ? (this.#node = null) : undefined),
    });
    if (node === null) return;
    this.#node?.close();
    this.#node = node;
    node.send({ type: "hello" }, this.#mounts);
  }

  #hear(message: KeeperMessage, mounts: readonly HeldMount[]): void {
    if (message.type === "go") this.#left.resolve();
    if (message.type !== "hold") return release(mounts);
    release(this.#mounts);
    [this.#mounts, this.#isNeeded] = [mounts, message.isNeeded];
    this.#logger.info("the keeper holds the mounts of its node", { mountCount: mounts.length, isNeeded: message.isNeeded });
    this.#node?.send({ type: "holds" });
    if (this.#isLeaving) this.#askToLeave();
  }

  #askToLeave(): void {
    if (this.#isNeeded) this.#node?.send({ type: "leave" });
    else this.#left.resolve();
  }

  leave(): Promise<void> {
    this.#isLeaving = true;
    if (this.#isNeeded) this.#logger.info("the keeper leaves when a node that stays has the mounts");
    this.#askToLeave();
    return this.#left.promise;
  }

  [Symbol.dispose](): void {
    this.#node?.close();
    release(this.#mounts);
  }
}

export async function runKeeper({ stateDirectory, logger, signal, onReady }: KeeperOptions): Promise<void> {
  const state = openStateDirectory(stateDirectory);
  const lockFd = await takeRole(state, "keeper", logger, signal);
  if (lockFd === null) return;
  using stack = new DisposableStack();
  stack.adopt(lockFd, closeSync);
  const keeper = stack.use(new Keeper(logger));
  const warn = (reason: unknown): void => logger.warn("a connection cannot be accepted", { reason: CfsError.from(reason).text });
  const server = createServer({ pauseOnConnect: true }, (socket) => {
    try {
      keeper.accept(socket);
    } catch (reason) {
      warn(reason);
    }
  });
  rmSync(state.keeperSocket, { force: true });
  await listenOn(server, { path: state.keeperSocket });
  stack.defer(() => void server.close());
  server.on("error", warn);
  onReady(state.keeperSocket);
  if (!signal.aborted) await once(signal, "abort");
  await keeper.leave();
}
