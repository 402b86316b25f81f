/**
 * A network between clients and one server that a test can cut: a TCP proxy on loopback.
 *
 * A cut cable holds all bytes and all closes, and delivers them when it is repaired. Start the
 * server with `--advertise` and the cable's address, or else its clients find a way around.
 */
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { Server, Socket } from "node:net";
import { freePort } from "./free-port.ts";

export class Cable implements AsyncDisposable {
  readonly address: string;
  /** Where the server listens. */
  serverPort = 0;
  readonly #listener: Server = createServer({ noDelay: true }, (client) => this.#accept(client));
  readonly #sockets = new Set<Socket>();
  /** What happens when the cable is repaired. Null while it is whole. */
  #held: (() => void)[] | null = null;

  private constructor(port: number) {
    this.address = `127.0.0.1:${port}`;
  }

  static async open(): Promise<Cable> {
    const port = await freePort();
    const cable = new Cable(port);
    await once(cable.#listener.listen(port, "127.0.0.1"), "listening");
    return cable;
  }

  cut(): void {
    this.#held ??= [];
  }

  repair(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const deliver of held) deliver();
  }

  /** As `repair`, but all connections have ended, and what was on its way never arrives. */
  replace(): void {
    this.#held = null;
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(client: Socket): void {
    if (this.#held !== null) return void client.destroy();
    const server = connect({ host: "127.0.0.1", port: this.serverPort, noDelay: true });
    this.#carry(client, server);
    this.#carry(server, client);
  }

  #carry(from: Socket, to: Socket): void {
    const pass = (deliver: () => void): void => (this.#held === null ? deliver() : void this.#held.push(deliver));
    this.#sockets.add(from);
    from.on("data", (bytes) => pass(() => void to.write(bytes)));
    from.on("error", () => from.destroy());
    from.on("close", () => {
      this.#sockets.delete(from);
      pass(() => void to.end());
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await this.#listener[Symbol.asyncDispose]();
  }
}
