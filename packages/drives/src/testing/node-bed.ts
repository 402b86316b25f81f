/**
 * A node that lends its drives, over any transport, and the serving nodes that use them. For tests.
 */
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { MemoryTransport } from "@cfs/rpc";
import type { Address, Listener, Transport } from "@cfs/rpc";
import { FaultyIo, MemoryIo, NodeContainers, seededRandom } from "@cfs/storage";
import type { DrivePresence } from "@cfs/storage";
import type { RemoteDrive } from "../remote/remote-drive.ts";
import { RemoteNode } from "../remote/remote-node.ts";
import type { RemoteNodeOptions } from "../remote/remote-node.ts";
import { DriveService } from "../service/drive-service.ts";
import { FragmentInbox } from "../service/fragment-inbox.ts";
import { payloadPool } from "../service/payload-pool.ts";

export const clusterId: string = "00112233445566778899aabbccddeeff";
export const driveIds: readonly string[] = ["a".repeat(32), "b".repeat(32)];

export interface NodeBedOptions {
  readonly transport?: Transport;
  readonly address?: Address;
  readonly driveIds?: readonly string[];
}

export class NodeBed implements AsyncDisposable {
  /** Others have their turn between two requests. */
  readonly memory: MemoryIo = new MemoryIo(
    { random: seededRandom(1), schedule: (settle) => void setImmediate(settle) },
    { poolBytes: 32 << 20 },
  );
  /** The clock by which a slow request of `io` waits. */
  ioClock: Clock = systemClock();
  readonly io: FaultyIo = new FaultyIo({ io: this.memory, clock: { after: (delayMs, call) => this.ioClock.after(delayMs, call) } });
  containers: NodeContainers = new NodeContainers(this.io);
  readonly inbox: FragmentInbox = new FragmentInbox({ pool: this.io.pool, clock: systemClock(), clusterId });
  readonly transport: Transport;
  readonly #wanted: Address;
  #listener: Listener | null = null;
  #service: DriveService | null = null;
  readonly #serving: RemoteNode[] = [];
  /** Drives of which the node was notified. */
  readonly failed: string[] = [];
  readonly payloads: Map<string, Uint8Array> = new Map();
  /** What serving nodes heard of drives. */
  readonly presences: string[] = [];

  readonly driveIds: readonly string[];

  private constructor({ transport = new MemoryTransport(), address = { host: "holder", port: 1 }, ...options }: NodeBedOptions) {
    this.driveIds = options.driveIds ?? driveIds;
    this.transport = transport;
    this.#wanted = address;
  }

  static async start(options: NodeBedOptions = {}): Promise<NodeBed> {
    const bed = new NodeBed(options);
    for (const driveId of bed.driveIds) await bed.io.makeDirectory(`/${driveId}`);
    await bed.begin();
    return bed;
  }

  get address(): Address {
    return this.#listener?.address ?? this.#wanted;
  }

  /** The node starts, or starts again. */
  async begin(): Promise<void> {
    this.containers = new NodeContainers(this.io);
    for (const driveId of this.driveIds) await this.containers.open(driveId, `/${driveId}`);
    const { pool } = this.io;
    const { containers } = this;
    const service = new DriveService({
      clusterId,
      containers,
      inbox: this.inbox,
      space: {
        measure: async () =>
          containers.driveIds.map((driveId, device) => ({ driveId, device, totalBytes: 2 ** 28, freeBytes: 2 ** 27, preparedBytes: 4096 })),
      },
      readPayload: async (group, index) =>
        this.payloads.get(`${group}/${index}`) ?? Promise.reject(new CfsError("NOT_FOUND", `no payload ${index} of group ${group}`)),
      pool,
      release: payloadPool(pool).release,
      crc32c,
      logger: silentLogger,
      onDriveFailed: (driveId) => {
        this.failed.push(driveId);
        containers.release(driveId).catch((reason: unknown) => this.failed.push(String(reason)));
      },
    });
    this.#service = service;
    this.#listener = await this.transport.listen(this.address, (connection) => service.accept(connection));
  }

  /** The process ends, as by kill -9 with a power failure: only what is on stable storage stays. */
  async kill(): Promise<void> {
    const listener = this.#listener;
    if (this.transport instanceof MemoryTransport) this.transport.cut(this.address);
    this.memory.crash();
    await this.#service?.close();
    await listener?.close();
    if (this.transport instanceof MemoryTransport) this.transport.heal(this.address);
  }

  /** A serving node that uses the drives; resolves when the node has answered or could not. */
  async serve(options: Partial<RemoteNodeOptions> = {}, clock: Clock = systemClock()): Promise<RemoteNode> {
    const { pool } = this.io;
    const parts = {
      connect: (signal: AbortSignal) => this.transport.connect(this.address, { timeoutMs: 2_000, signal }),
      pool,
      release: payloadPool(pool).release,
      crc32c,
      clock,
      logger: silentLogger,
    };
    const onPresence = ({ index, presence }: RemoteDrive, before: DrivePresence): void =>
      void this.presences.push(`${index} ${before} ${presence}`);
    const node = new RemoteNode(parts, { node: 2, clusterId, term: 1, tickMs: 20, ...options }, onPresence);
    this.#serving.push(node);
    this.driveIds.forEach((id, index) => node.add({ index, id }));
    await node.open();
    return node;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.inbox.close();
    await Promise.all(this.#serving.map((node) => node.close()));
    await this.#service?.close();
    await this.#listener?.close();
    await this.containers.close();
  }
}
