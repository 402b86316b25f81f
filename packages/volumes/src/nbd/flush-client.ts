/**
 * An NBD client that can only flush. All connections of an export share one disk, so its flush
 * covers the writes of another program.
 *
 * It must connect before that program writes. The gateway then keeps the disk open, with the
 * changes that it could not store yet. And a gateway that has died meanwhile cannot answer.
 */
import { connect } from "node:net";
import type { NetConnectOpts, Socket } from "node:net";
import { CfsError } from "@cfs/core";
import { command, handshakeFlag, magic, option, requestBytes, simpleBytes } from "./protocol.ts";
import { readExactly } from "./read-exactly.ts";

const greetingBytes = 18;
const exportFactsBytes = 10;

export class FlushClient implements Disposable {
  readonly #socket: Socket;
  readonly #signal: AbortSignal;

  private constructor(socket: Socket, signal: AbortSignal) {
    // An error closes the socket, and the next read reports that.
    this.#socket = socket.on("error", () => undefined);
    this.#signal = signal;
  }

  static async open(address: NetConnectOpts, exportName: string, signal: AbortSignal): Promise<FlushClient> {
    const client = new FlushClient(connect({ ...address, signal }), signal);
    const hello = Buffer.alloc(20);
    hello.writeUInt32BE(handshakeFlag.fixedNewstyle | handshakeFlag.noZeroes);
    hello.write("IHAVEOPT", 4);
    hello.writeUInt32BE(option.exportName, 12);
    hello.writeUInt32BE(Buffer.byteLength(exportName), 16);
    await client.#read(greetingBytes);
    client.#socket.write(Buffer.concat([hello, Buffer.from(exportName)]));
    await client.#read(exportFactsBytes);
    return client;
  }

  async flush(): Promise<void> {
    this.#send(command.flush);
    const errno = (await this.#read(simpleBytes)).readUInt32BE(4);
    if (errno === 0) return;
    const details = { next: "remove the cause, and run the same command again" };
    throw CfsError.fromErrno(errno, "the gateway could not store the data", { details });
  }

  /** The gateway sends no reply, but closes the connection when it has closed the export. */
  async leave(): Promise<void> {
    this.#send(command.disconnect);
    await Promise.allSettled([this.#read(1)]);
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }

  #send(type: number): void {
    const request = Buffer.alloc(requestBytes);
    request.writeUInt32BE(magic.request);
    request.writeUInt16BE(type, 6);
    this.#socket.write(request);
  }

  async #read(lengthBytes: number): Promise<Buffer> {
    try {
      return await readExactly(this.#socket, lengthBytes);
    } catch (cause) {
      this.#socket.destroy();
      this.#signal.throwIfAborted();
      const details = { next: "see the log of the gateway, and run the same command again" };
      throw new CfsError("UNREACHABLE", "the connection to the gateway has ended", { cause, details });
    }
  }
}
