/**
 * Brings the feed of changes to the module in smbd. Each smbd process with a client connects, and
 * one of them gets a change, because Samba hands it to the clients of all.
 */
import { chmodSync } from "node:fs";
import { createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import type { FeedPage, WatchEvent } from "@cfs/client";
import { BackOff, CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import { listenOn } from "@cfs/rpc";
import { encodeChange } from "./change-format.ts";
import { connectionsMax } from "./samba-config.ts";

/** A process that lags by more is passed over. If all do, changes go unreported. */
const waitingBytesMax = 1 << 20;

export class ChangeRelay {
  readonly #sockets = new Set<Socket>();
  readonly #stop = new AbortController();
  readonly #server: Server = createServer((socket) => {
    this.#sockets.add(socket.on("close", () => this.#sockets.delete(socket)));
    socket.on("error", () => socket.destroy()).resume();
  });

  /** Only one process can have the socket, so it also guards the directory around it. */
  async listen(path: string): Promise<void> {
    this.#server.maxConnections = 2 * connectionsMax;
    await listenOn(this.#server, { path });
    chmodSync(path, 0o600);
    // The module logs that it could not connect.
    this.#server.on("error", () => undefined);
  }

  follow(mountpoint: string, directory: string, logger: Logger): AsyncDisposable {
    const following = this.#follow(mountpoint, directory, logger);
    return {
      [Symbol.asyncDispose]: () => {
        this.#stop.abort();
        return following;
      },
    };
  }

  async #follow(mountpoint: string, path: string, logger: Logger): Promise<void> {
    const { signal } = this.#stop;
    const pauses = new BackOff(500, 60_000);
    for (let since = ""; ;) {
      try {
        signal.throwIfAborted();
        const call = { method: "watch", args: { path, since } };
        const page = await callMount<FeedPage<WatchEvent>>({ mountpoint, options: "user_id=0" }, call, { signal });
        const socket = [...this.#sockets].find(({ writableLength }) => writableLength < waitingBytesMax);
        socket?.write(Buffer.concat(page.events.flatMap((event) => encodeChange(event, path))));
        since = page.next;
        pauses.reset();
      } catch (reason) {
        if (signal.aborted) return;
        logger.warn("clients hear of no changes of other mounts for now", { reason: CfsError.from(reason).text });
        await delay(pauses.next(), undefined, { signal }).catch(() => undefined);
      }
    }
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }
}
