/**
 * One TCP connection of a client. Large records go from the socket straight into their buffer, and
 * file data goes to the socket without a copy.
 *
 * Invariant: the connection starts no call while too many run, or while the client does not read
 * its replies. An idle connection holds no buffer.
 */
import { Fifo } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { LocalStream } from "@cfs/native";
import type { Call, Dispatcher, Peer } from "./dispatcher.ts";
import { RecordReader, sealRecord } from "./record-format.ts";
import type { RecordMemory } from "./record-format.ts";
import { XdrError } from "./xdr-format.ts";
import type { XdrWriter } from "./xdr-format.ts";

/** What all connections of a server share. */
export interface ConnectionOwner {
  readonly dispatcher: Dispatcher;
  readonly pool: RecordMemory;
  readonly logger: Logger;
  readonly scratch: Buffer;
  /** How many calls one connection may run now. */
  readonly callsMax: number;
  /** A coarse clock. */
  readonly nowSeconds: number;
  onHeld(changeBytes: number): void;
  onClosed(connection: Connection): void;
}

const callsPerTurn = 32;
const stuckSeconds = 3;
const stuckCallsMax = 96;
const nothing: Buffer = Buffer.alloc(0);

export class Connection {
  readonly peer: Peer;
  callCount = 0;
  receivedBytes = 0;
  sentBytes = 0;
  /** When a whole message last came or went. */
  activeSeconds: number;
  readonly #owner: ConnectionOwner;
  readonly #stream: LocalStream;
  readonly #records: RecordReader;
  readonly #unsent = new Fifo<XdrWriter>();
  /** How much of the first unsent reply the socket has taken. */
  #skipBytes = 0;
  #unsentBytes = 0;
  #runningCount = 0;
  /** These running calls do not count against the limit. */
  #stuck: Call[] = [];
  #runningBytes = 0;
  #reportedBytes = 0;
  /** Not null while reading is paused: what was received but not looked at. */
  #backlog: Buffer | null = null;
  #isResuming = false;
  #state: "open" | "finishing" | "closed" = "open";

  constructor(owner: ConnectionOwner, fd: number, peer: Peer, recordBytesMax: number) {
    this.peer = peer;
    this.activeSeconds = owner.nowSeconds;
    this.#owner = owner;
    this.#records = new RecordReader(owner.pool, recordBytesMax);
    this.#stream = new LocalStream(fd, owner.scratch, {
      onRead: (targetBytes, scratchBytes) => {
        this.receivedBytes += targetBytes + scratchBytes;
        if (targetBytes > 0) this.#records.filled(targetBytes);
        this.#consume(owner.scratch, scratchBytes);
        this.#settle();
      },
      onRoom: () => this.#flush(),
      onEnd: (errno) => (errno === 0 ? this.finish() : this.close()),
    });
    this.#stream.resume();
  }

  /** The memory that waits for the client to send or to read. */
  get stalledBytes(): number {
    return this.#records.heldBytes + this.#unsentBytes;
  }

  get #mayStart(): boolean {
    return this.#state === "open" && this.#unsentBytes === 0 && this.#runningCount - this.#stuck.length < this.#owner.callsMax;
  }

  /**
   * Linux uses one connection for all shares. So if it is full of calls that do not end, it reads
   * on. Further calls for the same storage are refused, and the client repeats them later.
   */
  passStuckCalls(): void {
    const { callsMax, nowSeconds, dispatcher } = this.#owner;
    const isStuck = this.#runningCount - this.#stuck.length >= callsMax && nowSeconds - this.activeSeconds >= stuckSeconds;
    if (isStuck) this.#stuck = [...dispatcher.running].filter(({ peer }) => peer === this.peer).slice(0, stuckCallsMax);
    if (this.#stuck.length === 0) return;
    this.#stuck = this.#stuck.filter((call) => dispatcher.running.has(call));
    this.peer.stuck = new Set(this.#stuck.map(({ storage }) => storage));
    this.#resume();
  }

  #consume(bytes: Buffer, end: number): void {
    try {
      let at = 0;
      // A client with many quick calls must not keep the event loop from the others.
      for (let left = callsPerTurn; left > 0 && this.#mayStart; left--) {
        at = this.#records.push(bytes, at, end);
        const record = this.#records.take();
        if (record === null) return this.#readOn();
        this.#start(record);
      }
      if (this.#state === "closed") return;
      const rest = at === end ? nothing : bytes.subarray(at, end);
      this.#backlog = bytes === this.#owner.scratch ? Buffer.from(rest) : rest;
      this.#stream.pause();
      this.#resumeSoon();
    } catch (reason) {
      if (!(reason instanceof XdrError)) throw reason;
      this.#owner.logger.warn("closing a connection that does not speak RPC", { client: this.peer.address, reason: reason.message });
      this.close();
    }
  }

  #readOn(): void {
    const { gap } = this.#records;
    if (gap !== null) this.#stream.aim(gap);
    if (this.#backlog !== null) this.#stream.resume();
    this.#backlog = null;
  }

  #start(record: Buffer): void {
    const reply = this.#owner.dispatcher.answer(record, this.peer);
    this.callCount++;
    this.activeSeconds = this.#owner.nowSeconds;
    this.#runningCount++;
    this.#runningBytes += record.length;
    if (!(reply instanceof Promise)) return this.#end(record, reply);
    reply.then(
      (late) => this.#end(record, late),
      () => this.#end(record, null),
    );
  }

  #end(record: Buffer, reply: XdrWriter | null): void {
    this.#runningCount--;
    this.#runningBytes -= record.length;
    this.#owner.pool.give(record);
    if (reply === null) this.close();
    else this.#send(reply);
  }

  #send(reply: XdrWriter): void {
    if (this.#state === "closed") reply.rewind(0);
    else {
      this.#unsent.push(sealRecord(reply));
      this.#unsentBytes += reply.lengthBytes;
    }
    if (this.#unsent.first === reply) this.#flush();
    else this.#settle();
  }

  #flush(): void {
    for (let reply = this.#unsent.first; reply !== undefined; reply = this.#unsent.first) {
      const count = this.#stream.write(reply.views(), this.#skipBytes);
      if (count < 0) return this.close();
      this.sentBytes += count;
      this.#skipBytes += count;
      if (this.#skipBytes < reply.lengthBytes) break;
      this.#skipBytes = 0;
      this.#unsentBytes -= reply.lengthBytes;
      this.activeSeconds = this.#owner.nowSeconds;
      this.#unsent.shift()?.rewind(0);
    }
    this.#resumeSoon();
    this.#settle();
  }

  #resumeSoon(): void {
    if (this.#backlog === null || this.#isResuming || !this.#mayStart) return;
    this.#isResuming = true;
    setImmediate(() => this.#resume());
  }

  #resume(): void {
    this.#isResuming = false;
    if (this.#backlog !== null && this.#mayStart) this.#consume(this.#backlog, this.#backlog.length);
    this.#settle();
  }

  #settle(): void {
    const changeBytes = this.stalledBytes + this.#runningBytes - this.#reportedBytes;
    this.#reportedBytes += changeBytes;
    this.#owner.onHeld(changeBytes);
    if (this.#state === "finishing" && this.#runningCount === 0 && this.#unsentBytes === 0) this.close();
  }

  /** Answers the calls that run, and then closes. */
  finish(): void {
    if (this.#state !== "open") return;
    this.#state = "finishing";
    this.#stream.pause();
    this.#settle();
  }

  close(): void {
    if (this.#state === "closed") return;
    this.#state = "closed";
    this.#stream.close();
    this.#records.close();
    for (const reply of this.#unsent.takeAll()) reply.rewind(0);
    this.#unsentBytes = 0;
    this.#owner.onClosed(this);
    this.#settle();
  }
}
