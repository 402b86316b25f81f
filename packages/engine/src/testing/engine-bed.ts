/**
 * A real engine over drives in memory, driven by commands or by clients, with a plain copy of every
 * file to compare with. For tests.
 */
import { randomBytes, randomFillSync } from "node:crypto";
import { CfsError, inodeNumber, rootInode, silentLogger, smallBudget, systemClock } from "@cfs/core";
import type { ClientId, InodeNumber, Logger, Name, SegmentId } from "@cfs/core";
import { logFileBytes, OwnDrives, Tickets } from "@cfs/drives";
import { checkShards, MemoryKv, segmentKey, shardOf, shardOfSegment } from "@cfs/namespace";
import type { Command, FragmentPlace, Segment, Write } from "@cfs/namespace";
import { MemoryTransport } from "@cfs/rpc";
import { SessionClient } from "@cfs/session/client";
import { Ballast, MemoryIo, seededRandom } from "@cfs/storage";
import { Engine, segmentWorkOf } from "../engine.ts";
import type { EngineOptions, EngineParts } from "../engine.ts";
import { Rebuilder } from "../upkeep/repair/rebuilder.ts";
import type { SegmentWork } from "../segment-work.ts";
import { openNodeLog, openReplicas } from "../shards/node-log.ts";
import type { NodeLog, NodeReplicasParts } from "../shards/node-log.ts";
import type { Replicas } from "../shards/replicas.ts";
import type { Tenure } from "../shards/tenures.ts";
import { openAllShards } from "./lone-shards.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const clientId = "000102030405060708090a0b0c0d0e0f" as ClientId;
const clusterId = "00112233445566778899aabbccddeeff";
/** Small drives have small log files, which begin as zeros in memory. */
const driveBytes = 2 ** 28;
const address = { host: "server", port: 1 };
const driveIdOf = (index: number): string => (index < 10 ? `${index}`.repeat(32) : `${index}`.padEnd(32, "f"));

export interface EngineBedOptions extends Pick<EngineOptions, "defragmenter"> {
  /** Default: 6. */
  readonly driveCount?: number;
  readonly driveSizes?: readonly number[];
  /** Default: 1. */
  readonly shardCount?: number;
  readonly logger?: Logger;
  /** Default: an empty store in memory, and the smallest caches of a server. */
  readonly state?: Pick<NodeReplicasParts, "store" | "recordScale">;
  /** Opens a "Drives" stream to another node. Default: there is none. */
  readonly connectDrives?: EngineParts["connectDrives"];
  /** How long other nodes may be away. */
  readonly graceMs?: number;
}

interface BedNode {
  readonly log: NodeLog;
  readonly own: OwnDrives;
  readonly rebuilder: Rebuilder;
  readonly replicas: Replicas;
}

function connectNowhere(): Promise<never> {
  return Promise.reject(new CfsError("UNREACHABLE", "there is no other node"));
}

export class EngineBed implements AsyncDisposable {
  readonly files: Map<InodeNumber, Buffer> = new Map();
  readonly engine: Engine;
  readonly work: SegmentWork;
  readonly io: MemoryIo;
  /** What the server did not carry out for the clients. */
  readonly rejections: string[] = [];
  readonly #node: BedNode;
  readonly #transport: MemoryTransport = new MemoryTransport();
  readonly #clients: SessionClient[] = [];
  /** Of each shard: the next inode count, and its directory for files. */
  readonly #counts: number[] = [];
  readonly #directories: InodeNumber[] = [rootInode];

  private constructor(engine: Engine, io: MemoryIo, node: BedNode) {
    this.engine = engine;
    this.work = segmentWorkOf(engine);
    this.io = io;
    this.#node = node;
  }

  static async start({ driveCount = 6, shardCount = 1, logger = silentLogger, ...options }: EngineBedOptions = {}): Promise<EngineBed> {
    const io = new MemoryIo({ random: seededRandom(1) }, { poolBytes: 64 << 20 });
    const paths = Array.from({ length: driveCount }, (_, index) => `/d${index}`);
    for (const path of paths) for (const folder of [path, `${path}/journal`, `${path}/segments`]) await io.makeDirectory(folder);
    const drives = await Promise.all(
      paths.map(async (path, index) => ({ driveId: driveIdOf(index), path, ballast: await Ballast.open(io, path) })),
    );
    const { state = { store: new MemoryKv() } } = options;
    const sizeOf = (index: number): number => options.driveSizes?.[index] ?? driveBytes;
    const measure = async () =>
      drives.map(({ driveId }, device) => ({ driveId, device, totalBytes: sizeOf(device), freeBytes: sizeOf(device) }));
    const [clock, random] = [systemClock(), seededRandom(2)];
    const log = await openNodeLog(
      { io, drives, driveClock: clock, random, logger },
      {
        clusterId,
        nodeId: "ffeeddccbbaa99887766554433221100",
        fileBytes: logFileBytes(await measure()),
        cacheBytes: 1 << 20,
        driveName: (driveId) => driveId,
        isDegraded: false,
      },
      () => undefined,
    );
    const replicas = await openReplicas({ ...state, log, machineClock: clock, random, logger }, { shardCount }, (reason) => {
      throw reason;
    });
    const own = await OwnDrives.open({ io, log, drives, measure, clock, logger }, clusterId, () => undefined);
    const directReads = { tickets: new Tickets({ clock, secret: () => null }), addressOf: (node: number) => `node:${node}` };
    const { connectDrives = connectNowhere } = options;
    const rebuilder = new Rebuilder({ io, own, connectDrives, clock, logger, clusterId, self: 1, sumAt: connectNowhere });
    const rebuildAt: EngineParts["rebuildAt"] = (_node, request) => rebuilder.rebuild(request);
    const shards = await openAllShards({ replicas, clock, random, logger });
    const machine = { budget: smallBudget, io, clock, random, logger };
    const engine = await Engine.open(
      { ...machine, log, replicas, shards, downMs: () => 0, drives, own, directReads, connectDrives, rebuildAt },
      { clusterId, rootUid: 0, rootGid: 0, nodeGraceMs: options.graceMs, defragmenter: options.defragmenter },
    );
    await engine.serve(shards, { clientIds: [] });
    const bed = new EngineBed(engine, io, { log, own, replicas, rebuilder });
    await bed.#transport.listen(address, (connection) => engine.sessions.accept(connection));
    for (const shard of engine.shards.list.keys()) await bed.#open(shard);
    return bed;
  }

  async #open(shard: number): Promise<void> {
    const log = this.engine.shards.list[shard];
    await log?.commit({ type: "openSession", clientId }, "no session");
    const outcome = await log?.commit({ type: "grantInodes", clientId, count: 1000 }, "no numbers");
    this.#counts[shard] = outcome?.granted?.begin ?? 0;
    if (shard > 0) this.#directories[shard] = await this.#make(shard, rootInode, "directory");
  }

  /** In the given shard, or with others where it needs them. */
  async run(command: Command, shard = 0): Promise<void> {
    await this.engine.shards.commit(shard, command, `${command.type} failed`);
  }

  /** The end of a session in a mount. It has no vfs, and gives back every lease at once. */
  async connect(): Promise<SessionClient> {
    const clock = systemClock();
    const client = await SessionClient.open(
      {
        connect: (signal) => this.#transport.connect(address, { timeoutMs: 1_000, signal }),
        clock,
        machineClock: clock,
        logger: silentLogger,
        give: () => undefined,
        newClientId: () => randomBytes(16).toString("hex") as ClientId,
        kept: null,
      },
      { server: "server:1", host: "host", mountpoint: "/mnt", retryMs: 10, isAlone: false },
    );
    client.listener = {
      onLeases: () => undefined,
      onRecall: (lease) => client.releaseLease(lease, []),
      onLeasesExpired: () => undefined,
      claim: () => ({ leases: [], openFiles: [] }),
      onProgress: () => undefined,
      onRejected: ({ message }) => void this.rejections.push(message),
      onSessionLost: (message) => void this.rejections.push(message),
    };
    this.#clients.push(client);
    return client;
  }

  /** The commands of clients go through it. */
  tenure(shard: number): Tenure {
    return this.engine.shards.tenures.at(shard) as Tenure;
  }

  get replicas(): Replicas {
    return this.#node.replicas;
  }

  get inbox(): OwnDrives["inbox"] {
    return this.#node.own.inbox;
  }

  /** All connections break, and there are no new ones until `heal`. */
  cut(): void {
    this.#transport.cut(address);
  }

  heal(): void {
    this.#transport.heal(address);
  }

  async create(shard = 0, parent: InodeNumber = this.#directories[shard] ?? rootInode): Promise<InodeNumber> {
    const ino = await this.#make(shard, parent, "file");
    this.files.set(ino, Buffer.alloc(0));
    return ino;
  }

  /** In the root directory, and in its shard. */
  makeDirectory(name: string, parent: InodeNumber = rootInode): Promise<InodeNumber> {
    return this.#make(0, parent, "directory", name);
  }

  async #make(shard: number, parent: InodeNumber, kind: "file" | "directory", directoryName = `d${shard}`): Promise<InodeNumber> {
    const count = this.#counts[shard] ?? 0;
    const ino = inodeNumber(count, shard);
    this.#counts[shard] = count + 1;
    const name = (kind === "file" ? `f${count + 1}` : directoryName) as Name;
    const node = { kind, mode: 0o755, umask: 0, rdev: 0, target: null } as const;
    await this.run({ type: "makeNode", parent, name, ino, ...node, ...change }, this.#shardOf(parent));
    return ino;
  }

  #shardOf(ino: InodeNumber): number {
    return shardOf(ino, this.#counts.length);
  }

  /** By default bytes that do not compress, one segment for all the writes. */
  async write(...writes: readonly { ino: InodeNumber; offsetBytes: number; lengthBytes: number; bytes?: Buffer }[]): Promise<void> {
    const pieces = writes.map((write) => ({ ...write, views: [write.bytes ?? randomFillSync(Buffer.alloc(write.lengthBytes))] }));
    const { segment, extents } = await this.work.writer.write(pieces);
    const commands = pieces.map(({ ino, offsetBytes, lengthBytes }, index): Write => {
      const source = { kind: "extents", extents: extents[index] ?? [] } as const;
      return { type: "write", ino, offsetBytes, lengthBytes, source, setTimes: true, killSetId: false, spill: false, ...change };
    });
    const [first] = writes;
    await this.run({ type: "writeSegment", segment, writes: commands }, first && this.#shardOf(first.ino));
    for (const command of commands) this.work.defragmenter.applied(command);
    for (const { ino, offsetBytes, views } of pieces) this.#put(ino, offsetBytes, views[0] ?? Buffer.alloc(0));
  }

  #put(ino: InodeNumber, offsetBytes: number, bytes: Uint8Array): void {
    const old = this.files.get(ino) ?? Buffer.alloc(0);
    const grown = Buffer.concat([old, Buffer.alloc(Math.max(0, offsetBytes + bytes.length - old.length))]);
    grown.set(bytes, offsetBytes);
    this.files.set(ino, grown);
  }

  async copy(
    source: InodeNumber,
    sourceOffsetBytes: number,
    target: InodeNumber,
    targetOffsetBytes: number,
    lengthBytes: number,
  ): Promise<void> {
    await this.run(
      { type: "copyRange", source, sourceOffsetBytes, target, targetOffsetBytes, lengthBytes, ...change },
      this.#shardOf(source),
    );
    const from = this.files.get(source) ?? Buffer.alloc(0);
    this.#put(target, targetOffsetBytes, Buffer.from(from.subarray(sourceOffsetBytes, sourceOffsetBytes + lengthBytes)));
  }

  /** Writes something else over a block of a fragment. The first one is its header. */
  async damage(place: FragmentPlace, block = 0): Promise<void> {
    const page = await this.io.pool.takeOrWait(4096);
    await this.#node.own.containers
      .get(driveIdOf(place.drive))
      ?.write({ ...place, offsetBytes: place.offsetBytes + block * 4096 }, page.fill(1));
    this.io.pool.give(page);
  }

  /** The stored record cannot be decoded any more. A cache may still have it. */
  damageRecord(id: SegmentId, key: string = segmentKey(id)): void {
    const { machine } = this.engine.shards.at(shardOfSegment(id));
    machine.store();
    machine.space.write([{ key, value: Uint8Array.of(0xff) }]);
  }

  async punch(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<void> {
    await this.run({ type: "allocate", ino, action: "punch", keepSize: true, offsetBytes, lengthBytes, ...change }, this.#shardOf(ino));
    this.files.get(ino)?.fill(0, offsetBytes, offsetBytes + lengthBytes);
  }

  async segments(): Promise<Segment[]> {
    const found: Segment[] = [];
    for await (const segment of this.engine.shards.segments()) found.push(segment);
    return found;
  }

  /** What is wrong of every byte of every file, and of every counter. */
  async check(): Promise<string[]> {
    const problems: string[] = [];
    for (const [ino, bytes] of this.files) {
      for (let at = 0; at < bytes.length; at += 1 << 20) {
        const want = bytes.subarray(at, at + (1 << 20));
        const range = await this.engine.reads.read(ino, at, want.length);
        if (!Buffer.concat(range.parts).equals(want)) problems.push(`inode ${ino} has other bytes at ${at}`);
        range.release();
      }
    }
    const found = await this.engine.inspection.with(new AbortController().signal, checkShards);
    return [...problems, ...found.map(({ what, id, message }) => `${what} ${id}: ${message}`)];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.close()));
    const { team, tenures } = this.engine.shards;
    // Without a roster, sessions could not complete their work.
    if (team.isOver) await tenures.close();
    await this.engine.close();
    await tenures.close();
    await this.#node.rebuilder.close();
    await this.#node.own.close();
    await this.#node.replicas.close();
    await this.#node.log.log.close();
  }
}
