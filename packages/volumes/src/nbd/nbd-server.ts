/** Serves volumes on the connections of any number of listening sockets. */
import { createServer } from "node:net";
import type { Server } from "node:net";
import { CfsError } from "@cfs/core";
import { Buffers } from "./buffers.ts";
import { Connection } from "./connection.ts";
import type { ConnectionParts, NbdSecurity } from "./connection.ts";
import { userCheck } from "./user-check.ts";
import type { UserCheck } from "./user-check.ts";

export interface NbdServerParts extends Pick<ConnectionParts, "exports" | "clock" | "logger" | "meter"> {
  /** For the listeners without TLS. Default: only root and the user of this process. */
  readonly checkUser?: UserCheck | undefined;
}

const connectionsMax = 1024;
/** The kernel finds out that the machine of a client has died, so its volume becomes free. */
const keepAlive = { keepAlive: true, keepAliveInitialDelay: 60_000 } as const;

/** The empty name means this export, and there is no other. */
function only(exports: ConnectionParts["exports"], exportName: string): ConnectionParts["exports"] {
  const checked = (name: string): string => {
    if (name === "") return exportName;
    throw new CfsError("NOT_FOUND", "this socket serves one volume", { details: { next: "leave out the export name" } });
  };
  return {
    names: async () => [""],
    info: async (name) => exports.info(checked(name)),
    open: async (name, client) => exports.open(checked(name), client),
  };
}

export class NbdServer {
  readonly #parts: NbdServerParts;
  readonly #buffers = new Buffers();
  readonly #listeners = new Set<Server>();
  readonly #connections = new Map<Connection, Promise<void>>();

  constructor(parts: NbdServerParts) {
    this.#parts = parts;
  }

  get connectionCount(): number {
    return this.#connections.size;
  }

  /** The caller makes it listen. With `security`, its clients must use TLS. */
  newListener(security: NbdSecurity | null, onlyExport?: string): Server {
    const exports = onlyExport === undefined ? this.#parts.exports : only(this.#parts.exports, onlyExport);
    const { checkUser = userCheck() } = this.#parts;
    const listener = createServer({ noDelay: true, allowHalfOpen: true, ...keepAlive }, (socket) => {
      if (this.#connections.size >= connectionsMax) return void socket.destroy();
      const userRefusal = security === null ? checkUser(socket) : null;
      const connection = new Connection({ ...this.#parts, exports, buffers: this.#buffers, security, userRefusal }, socket);
      this.#connections.set(
        connection,
        connection.run().finally(() => this.#connections.delete(connection)),
      );
    });
    this.#listeners.add(listener.once("close", () => this.#listeners.delete(listener)));
    return listener;
  }

  async close(): Promise<void> {
    for (const listener of this.#listeners) listener.close();
    for (const connection of this.#connections.keys()) connection.end(null);
    await Promise.all(this.#connections.values());
  }
}
