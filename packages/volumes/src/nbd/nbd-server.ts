/** Serves volumes on the connections of any number of listening sockets. */
import { createServer } from "node:net";
import type { Server } from "node:net";
import { Buffers } from "./buffers.ts";
import { Connection } from "./connection.ts";
import type { ConnectionParts, NbdSecurity } from "./connection.ts";

export type NbdServerParts = Pick<ConnectionParts, "exports" | "clock" | "logger">;

const connectionsMax = 1024;
/** The kernel finds out that the machine of a client has died, so its volume becomes free. */
const keepAlive = { keepAlive: true, keepAliveInitialDelay: 60_000 } as const;

export class NbdServer {
  readonly #parts: NbdServerParts;
  readonly #buffers = new Buffers();
  readonly #listeners: Server[] = [];
  readonly #connections = new Map<Connection, Promise<void>>();

  constructor(parts: NbdServerParts) {
    this.#parts = parts;
  }

  /** The caller makes it listen. With `security`, its clients must use TLS. */
  newListener(security: NbdSecurity | null): Server {
    const listener = createServer({ noDelay: true, allowHalfOpen: true, ...keepAlive }, (socket) => {
      if (this.#connections.size >= connectionsMax) return void socket.destroy();
      const connection = new Connection({ ...this.#parts, buffers: this.#buffers, security }, socket);
      this.#connections.set(
        connection,
        connection.run().finally(() => this.#connections.delete(connection)),
      );
    });
    this.#listeners.push(listener);
    return listener;
  }

  async close(): Promise<void> {
    for (const listener of this.#listeners.splice(0)) listener.close();
    for (const connection of this.#connections.keys()) connection.end(null);
    await Promise.all(this.#connections.values());
  }
}
