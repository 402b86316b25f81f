/** A block service in memory, or on a real drive with TLS, and mounts that ask it. */
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { fileURLToPath } from "node:url";
import { CfsError, silentLogger } from "@cfs/core";
import type { ClusterId, NodeId } from "@cfs/core";
import { MemoryTransport, NetworkTransport, RpcServer } from "@cfs/rpc";
import type { Connection } from "@cfs/rpc";
import { machineClock as clock, SecureParts } from "@cfs/rpc/testing";
import { decodeBlocksReply, encodeBlocksRequest } from "@cfs/session";
import type { PushedName } from "@cfs/session";
import { AbandonableIo, Drive, DriveKeys, MemoryIo, NodeContainers, RingIo, seededRandom } from "@cfs/storage";
import type { Containers, Io } from "@cfs/storage";
import { FileDevices } from "@cfs/storage/testing/devices";
import { BlockService } from "../service/block-service.ts";
import { BlockThreads } from "../service/block-threads.ts";
import { FragmentInbox } from "../service/fragment-inbox.ts";
import { payloadPool } from "../service/payload-pool.ts";
import { Tickets } from "../service/tickets.ts";
import type { TicketPlace } from "../service/tickets.ts";

/** A number is a count of drive threads. "epoll" and "zeroCopy" have two, which use that way. */
export type BlockBedKind = "memory" | "no io_uring" | "epoll" | "zeroCopy" | number;

export interface BlockBedOptions {
  readonly isEncrypted?: boolean;
  /** Container 1 of an encrypted drive, from before its key. */
  readonly plainContainer?: Uint8Array;
  /** The containers lie on a device in the file `device`, whose areas have 1 MiB. */
  readonly hasDevice?: boolean;
  /** Without it, the pushes that reach the event loop are listed in `pushed`. */
  readonly hasInbox?: boolean;
  readonly transferBytes?: number;
  readonly filesMax?: number;
}

export const blockBedCluster: string = "ab".repeat(16);

export class TestMount {
  readonly connection: Connection;
  readonly closed: Promise<CfsError | null>;
  readonly #waiting = new Map<number, (answer: Buffer | string) => void>();
  #lastId = 0;

  constructor(connection: Connection) {
    this.connection = connection;
    this.closed = new Promise((resolve) => (connection.onClosed = resolve));
    connection.onFrames = (frames) => {
      for (const { head, payload } of frames) {
        const { id, errno, text } = decodeBlocksReply(head);
        const resolve = this.#waiting.get(id);
        if (resolve === undefined) throw new Error(`request ${id} has got a second reply`);
        this.#waiting.delete(id);
        resolve(errno === 0 ? Buffer.from(payload) : CfsError.fromErrno(errno, text).code);
      }
    };
  }

  /** The bytes, or the code of the error. */
  read(ticket: Uint8Array, offsetBytes = 0, lengthBytes = 4096, wrap = (head: Uint8Array): Uint8Array => head): Promise<Buffer | string> {
    const id = ++this.#lastId;
    this.connection.send({ head: wrap(encodeBlocksRequest({ id, ticket, offsetBytes, lengthBytes })), payload: [] });
    return new Promise((resolve) => this.#waiting.set(id, resolve));
  }
}

async function encrypting(io: Io, directory: string, { plainContainer }: BlockBedOptions): Promise<DriveKeys> {
  const [parts, id] = [{ io, clock, random: seededRandom(1) }, blockBedCluster];
  const keys = await DriveKeys.open(parts, { command: `echo ${id}${id}` });
  const owner = { clusterId: id as ClusterId, nodeId: id as NodeId };
  using drive = await Drive.format({ ...parts, keys: plainContainer ? await DriveKeys.open(parts, null) : keys }, directory, owner);
  if (plainContainer) await writeFile(`${directory}/segments/c00000001.cfs`, plainContainer);
  await keys.admit(drive);
  return keys;
}

export class BlockBed {
  secret = "first";
  /** Requests whose tickets the event loop has checked. */
  loopCount = 0;
  meteredBytes = 0;
  readonly pushed: { readonly name: PushedName; readonly bytes: Buffer }[] = [];
  readonly accepted: Connection[] = [];
  readonly tickets: Tickets = new Tickets({ clock, secret: () => this.secret });
  readonly io: AbandonableIo;
  readonly inbox: FragmentInbox;
  readonly directory: string;
  readonly containers: NodeContainers;
  readonly threads: BlockThreads;
  readonly #stack = new AsyncDisposableStack();
  #connect: () => Promise<Connection> = () => Promise.reject(new Error("the bed does not listen"));
  /** Revokes the certificate of all mounts. */
  revoke: () => void = () => {};
  /** Encrypts a plain container. */
  convert: (container: number) => Promise<void> = () => Promise.reject(new Error("the drive has no key"));

  private constructor(below: Io, directory: string, kind: BlockBedKind, { transferBytes = 32 << 20, filesMax = 4096 }: BlockBedOptions) {
    const [io, threadCount] = [new AbandonableIo(below), typeof kind === "number" ? kind : 2];
    const sockets = kind === "epoll" || kind === "zeroCopy" ? kind : undefined;
    this.io = io;
    this.inbox = new FragmentInbox({ pool: io.pool, clock, clusterId: blockBedCluster, usesThreads: true });
    this.directory = directory;
    this.containers = new NodeContainers(io);
    this.threads = new BlockThreads(
      { io, tickets: this.tickets, clock, logger: silentLogger },
      { threadCount, transferBytes, filesMax, sockets },
    );
    this.#stack.defer(() => this.threads.close());
    this.#stack.defer(() => this.containers.close());
    this.#stack.defer(() => this.inbox.close());
  }

  static async open(kind: BlockBedKind, options: BlockBedOptions = {}): Promise<BlockBed> {
    const engine = kind === "no io_uring" ? "threads" : "automatic";
    const devices = new FileDevices(kind === "memory" ? new MemoryIo({ random: seededRandom(1) }) : await RingIo.open({ engine }));
    const io = devices.filter();
    const directory = kind === "memory" ? "/d" : await mkdtemp(fileURLToPath(new URL("../../node_modules/blocks-", import.meta.url)));
    const keys = options.isEncrypted === true ? await encrypting(io, directory, options) : null;
    const bed = new BlockBed(keys?.io ?? io, directory, kind, options);
    if (keys !== null) bed.convert = (container) => keys.driveOf(directory).convert(container);
    await io.makeDirectory(directory);
    if (options.hasDevice === true)
      await io.devices.attach(directory, await devices.formatted(`${directory}/device`, 16, 256), keys !== null);
    await (await bed.containers.open("d", directory)).beginTerm(1);
    await bed.threads.lend(bed.containers, "d");
    await bed.#listen(options);
    return bed;
  }

  async #listen({ hasInbox = false }: BlockBedOptions): Promise<void> {
    const { io, containers, threads } = this;
    const pool = payloadPool(io.pool);
    const put = (name: PushedName, bytes: Uint8Array): void => {
      this.pushed.push({ name, bytes: Buffer.from(bytes) });
      pool.release(bytes);
    };
    const check = (ticket: Uint8Array): TicketPlace => {
      this.loopCount++;
      return this.tickets.check(ticket);
    };
    const meter = { nowMs: () => clock.monotonicMs(), onRead: (bytes: number) => void (this.meteredBytes += bytes) };
    const service = new BlockService({
      containers,
      threads,
      meter,
      inbox: hasInbox ? this.inbox : { put, orderThreads: null },
      tickets: { check },
      pool: io.pool,
      logger: silentLogger,
    });
    const onConnection = (connection: Connection): void => {
      this.accepted.push(connection);
      service.accept(connection);
    };
    const options = { timeoutMs: 30_000, service: "Blocks" } as const;
    if (io.kind === "memory") {
      const transport = new MemoryTransport();
      const listener = this.#stack.adopt(await transport.listen({ host: "node", port: 1 }, onConnection), (open) => open.close());
      this.#connect = () => transport.connect(listener.address, options);
      return;
    }
    const secure = await SecureParts.create();
    const client = secure.client(await secure.credentials("client", "c"));
    const server = await RpcServer.listen(
      { clock, pool, security: secure.server },
      { host: "127.0.0.1", port: 0 },
      { onConnection, routes: [] },
    );
    this.#stack.defer(() => server.close());
    const transport = new NetworkTransport({ clock, security: () => client }, { isLocalPreferred: false });
    this.#connect = () => transport.connect(server.address, options);
    this.revoke = () => {
      secure.revoked.add("c".repeat(32));
      server.recheck();
    };
  }

  get drive(): Containers {
    const drive = this.containers.get("d");
    if (drive === null) throw new Error("the drive is not in service");
    return drive;
  }

  /** Lists in `pushed` what a thread receives with this name. It must be no valid fragment. */
  listPush(name: PushedName): void {
    const order = { ...name, segment: 1, k: 1, m: 0, rawBytes: 0, seed: new Uint8Array(0) };
    const release = this.threads.order(order, (bytes) => {
      if (bytes instanceof Uint8Array) this.pushed.push({ name, bytes: Buffer.from(bytes) });
      release();
    });
  }

  async mount(): Promise<TestMount> {
    return new TestMount(await this.#connect());
  }

  async store(bytes: Uint8Array): Promise<{ readonly place: TicketPlace; readonly ticket: Uint8Array }> {
    const [drive, fragment] = [this.drive, this.io.pool.take(bytes.length)];
    fragment.set(bytes);
    const place = { ...(await drive.store(fragment, 1)), driveId: "d", sizeBytes: bytes.length };
    this.io.pool.give(fragment);
    return { place, ticket: this.tickets.issue(place) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#stack.disposeAsync();
    await this.io.shutDown();
    if (this.io.kind !== "memory") await rm(this.directory, { recursive: true });
    this.io.pool.assertNoLeak();
  }
}
