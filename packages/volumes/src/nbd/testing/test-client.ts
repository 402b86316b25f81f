/** An NBD client that sends what real clients do not. It has one request under way at a time. */
import { connect } from "node:net";
import type { Socket } from "node:net";
import { answer, command, magic, option, requestBytes, simpleBytes } from "../protocol.ts";
import { readExactly } from "../read-exactly.ts";

export function requestHeader(type: number, offsetBytes: number, lengthBytes: number, flags = 0): Buffer {
  const header = Buffer.alloc(requestBytes);
  header.writeUInt32BE(magic.request);
  header.writeUInt16BE(flags, 4);
  header.writeUInt16BE(type, 6);
  header.writeBigUInt64BE(BigInt(offsetBytes), 16);
  header.writeUInt32BE(lengthBytes, 24);
  return header;
}

export class TestClient {
  readonly socket: Socket;
  readonly closed: Promise<unknown>;

  private constructor(port: number) {
    this.socket = connect({ port, host: "127.0.0.1", noDelay: true }).on("error", () => this.socket.destroy());
    this.closed = new Promise((resolve) => this.socket.once("close", resolve));
  }

  static async greet(port: number): Promise<TestClient> {
    const client = new TestClient(port);
    await client.receive(18);
    client.socket.write(Buffer.of(0, 0, 0, 3));
    return client;
  }

  /** Throws the message of the gateway. */
  static async open(port: number, exportName: string): Promise<TestClient> {
    const client = await TestClient.greet(port);
    const { type, text } = await client.ask(option.go, Buffer.from([0, 0, 0, exportName.length, ...Buffer.from(exportName), 0, 0]));
    if (type === answer.ack) return client;
    client.socket.destroy();
    throw new Error(text);
  }

  sendOption(type: number, data: Buffer): void {
    const header = Buffer.alloc(16, "IHAVEOPT");
    header.writeUInt32BE(type, 8);
    header.writeUInt32BE(data.length, 12);
    this.socket.write(Buffer.concat([header, data]));
  }

  /** Returns the last answer to an option. */
  async ask(asked: number, data: Buffer): Promise<{ type: number; text: string }> {
    this.sendOption(asked, data);
    for (;;) {
      const header = await this.receive(20);
      const type = header.readUInt32BE(12);
      const text = String(await this.receive(header.readUInt32BE(16)));
      if (type === answer.ack || type >= answer.unsupported) return { type, text };
    }
  }

  receive(lengthBytes: number): Promise<Buffer> {
    return readExactly(this.socket, lengthBytes);
  }

  /** Returns the errno of the reply, or -1 if the gateway has closed the connection. */
  request(type: number, offsetBytes: number, data: number | Buffer, flags = 0): Promise<number> {
    this.socket.write(requestHeader(type, offsetBytes, typeof data === "number" ? data : data.length, flags));
    if (typeof data !== "number") this.socket.write(data);
    return this.receive(simpleBytes).then(
      (reply) => reply.readUInt32BE(4),
      () => -1,
    );
  }

  async read(offsetBytes: number, lengthBytes: number): Promise<Buffer> {
    const errno = await this.request(command.read, offsetBytes, lengthBytes);
    if (errno !== 0) throw new Error(`the read failed with errno ${errno}`);
    return this.receive(lengthBytes);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.socket.end().resume();
    await this.closed;
  }
}
