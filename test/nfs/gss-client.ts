/** An RPC client with Kerberos that gives a test each message before it is sent. */
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { BufferPool } from "@cfs/nfs";
import type { GssContext, TicketOffer } from "@cfs/native";
import { flavors, openBody, programs, RecordReader, sealBody, sealRecord, wordOf, XdrReader } from "@cfs/nfs/testing";
import type { Flavor, XdrWriter } from "@cfs/nfs/testing";
import { encode } from "./raw-client.ts";

export const steps = { data: 0, begin: 1, destroy: 3 };
type Procedure = readonly [program: number, version: number, procedure: number];
export const nullProcedure: Procedure = [programs.nfs, 3, 0];

export class GssClient {
  flavor: Flavor = "krb5p";
  /** Of the last message. */
  sequence = 0;
  xid = 0;
  /** The last reply as it came. */
  received: Buffer = Buffer.alloc(0);
  /** A reader of many large replies gives them back to it. */
  readonly pool: BufferPool = new BufferPool();
  readonly #port: number;
  readonly #waiting = new Map<number, PromiseWithResolvers<Buffer>>();
  #socket: Socket | null = null;
  #context: GssContext | null = null;
  #handle = "";

  constructor({ port }: { readonly port: number }) {
    this.#port = port;
  }

  async connect(): Promise<void> {
    const records = new RecordReader(this.pool, 2 << 20);
    const buffer = Buffer.alloc(1 << 18);
    const callback = (end: number): boolean => {
      for (let at = 0; at < end;) {
        at = records.push(buffer, at, end);
        const record = records.take();
        if (record !== null) this.#waiting.get(record.readUInt32BE())?.resolve((this.received = record));
      }
      return true;
    };
    const fail = (): void => this.#waiting.forEach(({ reject }) => reject(new Error("closed")));
    this.#socket?.removeAllListeners("close").destroy();
    this.#socket = connect({ host: "127.0.0.1", port: this.#port, noDelay: true, onread: { buffer, callback } });
    await once(this.#socket.on("error", fail).on("close", fail), "connect");
  }

  async login(offer: TicketOffer): Promise<this> {
    await this.connect();
    const message = this.#header(nullProcedure, steps.begin, 0).u64(0).string(offer.token.toString("latin1"));
    const { reply, signature } = accepted(await this.exchange(Buffer.concat(sealRecord(message).views())));
    const [handle, major, , window] = [reply.string(), reply.u32(), reply.u32(), reply.u32()];
    if (major !== 0) throw new Error("no context");
    [this.#handle, this.#context] = [handle, offer.finish(reply.bytes())];
    await this.#context.verify(Buffer.concat(wordOf(window)), signature);
    return this;
  }

  #header(procedure: Procedure, step: number, sequence: number): XdrWriter {
    return encode(0, ++this.xid, 0, 2, ...procedure, 6, encode(1, step, sequence, flavors.indexOf(this.flavor), this.#handle).text());
  }

  async message(procedure: Procedure, args: XdrWriter, step: number = steps.data): Promise<Buffer> {
    const protection = { context: this.#context as GssContext, flavor: this.flavor, pool: this.pool, sequence: ++this.sequence };
    const out = this.#header(procedure, step, protection.sequence);
    const signature = await protection.context.sign(out.views(4));
    return Buffer.concat(sealRecord(await sealBody(protection, out.u32(6).string(signature.toString("latin1")), args)).views());
  }

  exchange(message: Buffer): Promise<Buffer> {
    const [xid, waiter] = [message.readUInt32BE(4), Promise.withResolvers<Buffer>()];
    this.#waiting.set(xid, waiter);
    this.#socket?.write(message);
    return waiter.promise.finally(() => this.#waiting.delete(xid));
  }

  /** Checks the reply, and returns its results. */
  async send(message: Buffer): Promise<XdrReader> {
    const protection = { context: this.#context as GssContext, flavor: this.flavor, pool: this.pool, sequence: message.readUInt32BE(44) };
    const { reply, signature } = accepted(await this.exchange(message));
    await protection.context.verify(Buffer.concat(wordOf(protection.sequence)), signature);
    return openBody(protection, reply);
  }

  async call(program: number, version: number, procedure: number, args: XdrWriter): Promise<XdrReader> {
    return this.send(await this.message([program, version, procedure], args));
  }

  [Symbol.dispose](): void {
    this.#socket?.destroy();
  }
}

function accepted(record: Buffer): { readonly reply: XdrReader; readonly signature: Buffer } {
  const reply = new XdrReader(record.subarray(8));
  const [isDenied] = [reply.bool(), reply.u32()];
  if (isDenied) throw new Error(`denied ${reply.u32()}`);
  const [signature, status] = [reply.bytes(), reply.u32()];
  if (status !== 0) throw new Error(`not accepted ${status}`);
  return { reply, signature };
}
