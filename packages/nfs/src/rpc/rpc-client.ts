/** Calls another RPC server over TCP: a portmapper, or the lock services of a client. */
import { once } from "node:events";
import { connect } from "node:net";
import type { NetConnectOpts, Socket } from "node:net";
import { CfsError } from "@cfs/core";
import { recordBytesMax } from "../limits.ts";
import { acceptStatus, beginCall, programs, readReply } from "./message-format.ts";
import type { Credentials } from "./message-format.ts";
import { RecordReader, sealRecord } from "./record-format.ts";
import { XdrReader, XdrWriter } from "./xdr-format.ts";

export const portmapPort = 111;

export class RpcClient {
  credentials: Credentials | null = { uid: 0, gid: 0, groups: [] };
  /** The id of the last call. */
  xid = 0;
  readonly #socket: Socket;
  readonly #records = new RecordReader({ take: (lengthBytes) => Buffer.alloc(lengthBytes), give: () => undefined }, recordBytesMax);
  readonly #waiting = new Map<number, PromiseWithResolvers<XdrReader>>();
  #failure: unknown = new CfsError("UNREACHABLE", "the RPC server has closed the connection");

  private constructor(socket: Socket) {
    this.#socket = socket
      .on("data", (bytes: Buffer) => this.#receive(bytes))
      .on("error", (reason) => (this.#failure = reason))
      .on("timeout", () => socket.destroy(new CfsError("TIMED_OUT", "the RPC server does not answer")))
      .on("close", () => this.#waiting.forEach(({ reject }) => reject(this.#failure)));
  }

  static async connect(target: NetConnectOpts): Promise<RpcClient> {
    const client = new RpcClient(connect({ timeout: 5000, noDelay: true, ...target }));
    await once(client.#socket, "connect");
    return client;
  }

  /** Asks the portmapper of the host for the port. */
  static async connectTo(host: string, localAddress: string | null, program: number, version: number): Promise<RpcClient> {
    const from = localAddress === null || localAddress.startsWith("127.") ? {} : { localAddress };
    using portmap = await RpcClient.connect({ host, port: portmapPort, ...from });
    const port = await portmap.portOf(program, version);
    if (port === 0) throw new CfsError("UNREACHABLE", `${host} does not run the RPC program ${program}`);
    return await RpcClient.connect({ host, port, ...from });
  }

  get localAddress(): string {
    return this.#socket.localAddress ?? "";
  }

  /** Asks a portmapper for a TCP port. 0 means none. */
  async portOf(program: number, version: number): Promise<number> {
    if (this.#socket.remoteFamily !== "IPv6")
      return (await this.call(programs.portmap, 2, 3, new XdrWriter().u32(program).u32(version).u32(6).u32(0))).u32();
    const reply = await this.call(programs.portmap, 3, 3, new XdrWriter().u32(program).u32(version).string("tcp6").string("").string(""));
    const [high = 0, low = 0] = reply.string().split(".").slice(-2).map(Number);
    return 256 * high + low;
  }

  call(program: number, version: number, procedure: number, args: XdrWriter): Promise<XdrReader> {
    if (this.#socket.destroyed) return Promise.reject(this.#failure);
    const xid = (this.xid = (this.xid + 1) >>> 0);
    const waiter = Promise.withResolvers<XdrReader>();
    this.#waiting.set(xid, waiter);
    const message = beginCall({ xid, program, version, procedure, credentials: this.credentials }).fixed(args.text());
    for (const view of sealRecord(message).views()) this.#socket.write(view);
    return waiter.promise;
  }

  #receive(bytes: Buffer): void {
    try {
      for (let at = 0; at < bytes.length;) {
        at = this.#records.push(bytes, at, bytes.length);
        const record = this.#records.take();
        if (record === null) return;
        const reader = new XdrReader(record);
        const { xid, status } = readReply(reader);
        if (status === acceptStatus.success) this.#waiting.get(xid)?.resolve(reader);
        else this.#waiting.get(xid)?.reject(new CfsError("INVALID", `the RPC server rejected the call (${status ?? "denied"})`));
        this.#waiting.delete(xid);
      }
    } catch (reason) {
      this.#socket.destroy(CfsError.from(reason));
    }
  }

  [Symbol.dispose](): void {
    this.#socket.destroy();
  }
}
