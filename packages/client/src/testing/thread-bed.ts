/**
 * Three nodes in this process that answer "Blocks" streams over TLS, and a mount with data threads.
 */
import { CfsError, errnoByCode, inodeNumber, silentLogger, systemRandom } from "@cfs/core";
import type { ClusterId, SegmentId } from "@cfs/core";
import { DataThreads, packedChunkAt, packedChunkCount, packOutputBytes, packSegmentSync } from "@cfs/native";
import type { ThreadSockets } from "@cfs/native";
import { addressOf, NetworkTransport, RpcServer, TransportChoice } from "@cfs/rpc";
import type { Connection, PayloadPool, ReceivedFrame } from "@cfs/rpc";
import { machineClock as clock, SecureParts } from "@cfs/rpc/testing";
import { decodeBlocksRequest, decodePushedName, encodeBlocksReply } from "@cfs/session";
import type { PlannedSegment, StoredPiece } from "@cfs/session";
import { fragmentBlockBytes } from "@cfs/storage/reading";
import type { FileVersion } from "@cfs/vfs";
import type { BlockLinksParts } from "../direct/block-links.ts";
import { DirectReads } from "../direct/direct-reads.ts";
import type { DirectReadsParts } from "../direct/direct-reads.ts";
import { piecesOf } from "../direct/planned-read.ts";

export interface BedNode {
  address: string;
  state: "answers" | "is silent" | "refuses" | "sends too little";
  /** By the number of their segment, which is the ticket. */
  readonly fragments: Map<number, Uint8Array>;
  /** By token. */
  readonly pushed: Map<string, Uint8Array>;
  readonly connections: Connection[];
}

export interface ThreadBedOptions {
  readonly sockets?: ThreadSockets | undefined;
  /** Of libfabric. Default: none. */
  readonly provider?: "shm" | "tcp";
}

const clusterId = "0a".repeat(16) as ClusterId;
const segmentBytes = 2 << 20;

export class ThreadBed {
  readonly nodes: BedNode[] = [];
  readonly threads: DataThreads;
  /** Buffers of the mount that have not come back. One that comes back is overwritten. */
  readonly lent: Set<ArrayBufferLike> = new Set();
  /** What the serving node has read. */
  servedBytes = 0;
  /** A mount with a rate limit gets no plans. */
  readonly backlog: { bytes: number; operations: number } = { bytes: 0, operations: 0 };
  readonly #stack = new AsyncDisposableStack();
  readonly #pieces: StoredPiece[] = [];
  #content: Uint8Array = new Uint8Array(0);
  #transport: NetworkTransport | null = null;
  readonly #memory: PayloadPool = {
    allocate: (lengthBytes) => {
      const bytes = new Uint8Array(lengthBytes);
      this.lent.add(bytes.buffer);
      return bytes;
    },
    release: ({ buffer }) => {
      if (!this.lent.delete(buffer)) throw new Error("a buffer has come back twice");
      new Uint8Array(buffer).fill(0xee);
    },
  };

  private constructor(threadsMax: number, sockets?: ThreadSockets) {
    this.threads = new DataThreads(threadsMax, sockets);
    this.#stack.defer(() => this.threads.close());
  }

  static async open(threadsMax: number, { sockets, provider }: ThreadBedOptions = {}): Promise<ThreadBed> {
    const [bed, secure] = [new ThreadBed(threadsMax, sockets), await SecureParts.create(clusterId)];
    const client = secure.client(await secure.credentials("client", "c"));
    const transport = provider === undefined ? "tcp" : "fabric";
    const choice = await TransportChoice.open({ clock, logger: silentLogger, random: systemRandom() }, { transport, provider });
    bed.#transport = new NetworkTransport({ clock, choice, pool: bed.#memory, security: () => client }, { isLocalPreferred: false });
    for (let count = 0; count < 3; count++) {
      const node: BedNode = { address: "", state: "answers", fragments: new Map(), pushed: new Map(), connections: [] };
      const onConnection = (connection: Connection): void => {
        node.connections.push(connection);
        connection.onClosed = () => undefined;
        connection.onFrames = (frames) => frames.forEach((frame) => answer(node, connection, frame));
      };
      const server = await RpcServer.listen(
        { clock, choice, security: secure.server },
        { host: "127.0.0.1", port: 0 },
        { onConnection, routes: [] },
      );
      bed.#stack.defer(() => server.close());
      node.address = `127.0.0.1:${server.address.port}`;
      bed.nodes.push(node);
    }
    return bed;
  }

  get linkParts(): BlockLinksParts {
    const transport = this.#transport as NetworkTransport;
    const connect: BlockLinksParts["connect"] = (address, signal) =>
      transport.connect(addressOf(address), { timeoutMs: 30_000, signal, service: "Blocks" });
    return { connect, threads: this.threads, memory: this.#memory, clock, logger: silentLogger };
  }

  /** Stores the one file as 2+1. Node 0 has the first fragment of each segment. */
  store(content: Uint8Array): void {
    this.#content = content;
    for (let at = 0; at < content.length; at += segmentBytes) {
      const [id, pieces] = [
        1 + at / segmentBytes,
        [{ views: [content.subarray(at, at + segmentBytes)], phase: 0, origin: new Uint8Array(0) }],
      ];
      const out = new Uint8Array(packOutputBytes(pieces, 2, 1));
      const options = { dataCount: 2, parityCount: 1, clusterId, segmentId: id as SegmentId, generation: 1, isHashed: false, out };
      const packed = packSegmentSync(pieces, options);
      const sizeBytes = fragmentBlockBytes + packed.fragmentBytes;
      for (const [index, { fragments }] of this.nodes.entries())
        fragments.set(id, out.subarray(index * sizeBytes, (index + 1) * sizeBytes));
      const places = this.nodes.map(({ address }, drive) => ({ drive, address, ticket: Uint8Array.of(id) }));
      const segment: PlannedSegment = { id, generation: 1, k: 2, m: 1, fragmentBytes: packed.fragmentBytes, places };
      for (let index = 0; index < packedChunkCount(packed); index++) {
        const { rawBytes, storedOffset, storedBytes, codec } = packedChunkAt(packed, index);
        const piece = { lengthBytes: rawBytes, segment, storedOffsetBytes: storedOffset };
        this.#pieces.push(
          codec === 0 ? { ...piece, kind: "plain" } : { ...piece, kind: "packed", storedBytes, rawBytes, rawOffsetBytes: 0, codec },
        );
      }
    }
  }

  /** Node 0 becomes a single server, which does not know its address. It lacks the parity. */
  makeSingle(): void {
    const [own, other] = this.nodes as [BedNode, BedNode];
    for (const [id, fragment] of other.fragments) own.fragments.set(128 + id, fragment);
    for (const segment of new Set(this.#pieces.map((piece) => piece.segment))) {
      const tickets = [Uint8Array.of(segment.id), Uint8Array.of(128 + segment.id), new Uint8Array(0)];
      Object.assign(segment, { places: tickets.map((ticket, drive) => ({ drive, address: "", ticket })) });
    }
  }

  newReader(isSingle = false): DirectReads {
    const content = this.#content;
    const facts = { clusterId, hasOthers: !isSingle, sharesWork: true, plansViews: true, leaseLeftMs: 1_000, welcomeCount: 0 };
    const server: ReturnType<DirectReadsParts["remote"]["viewAt"]> = {
      fetchPlan: async (_, offsetBytes, lengthBytes) =>
        piecesOf(this.backlog.bytes > 0 ? [] : this.#pieces, offsetBytes, Math.min(lengthBytes, content.length - offsetBytes)) ?? [],
      fetchInode: async () => null,
      read: async (_, offsetBytes, lengthBytes) => {
        this.servedBytes += lengthBytes;
        return { lengthBytes, parts: [content.subarray(offsetBytes, offsetBytes + lengthBytes)], release: () => undefined };
      },
    };
    const remote = { ...facts, ...server, carriesPlans: false, backlog: this.backlog, viewAt: () => server };
    const reader = new DirectReads({ ...this.linkParts, singleAddress: this.nodes[0]?.address, remote });
    return this.#stack.adopt(reader, () => reader.close());
  }

  /** Reads the file as a new version. Returns the offsets of the reads with wrong bytes. */
  async differences(reader: DirectReads, stepBytes = 1_000_000): Promise<number[]> {
    const content = this.#content;
    const [version, wrong] = [
      { ino: inodeNumber(1, 0), seq: 1, inode: { sizeBytes: content.length } } satisfies FileVersion,
      [] as number[],
    ];
    for (let at = 0; at < content.length; at += stepBytes) {
      const expected = content.subarray(at, at + stepBytes);
      const result = await reader.read(version, at, expected.length);
      if (!Buffer.concat(result.parts).equals(expected)) wrong.push(at);
      result.release();
    }
    return wrong;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}

function answer(node: BedNode, connection: Connection, { head, payload }: ReceivedFrame): void {
  if (payload.length > 0) return void node.pushed.set(decodePushedName(head).token, payload);
  const { id, ticket, offsetBytes, lengthBytes } = decodeBlocksRequest(head);
  const bytes = node.fragments.get(ticket[0] as number)?.subarray(offsetBytes, offsetBytes + lengthBytes);
  if (bytes === undefined) throw new CfsError("INVALID", "a request has an unknown ticket");
  if (node.state === "is silent") return;
  const errno = node.state === "refuses" ? errnoByCode.ACCESS_DENIED : 0;
  const sent = errno !== 0 ? [] : [node.state === "sends too little" ? bytes.subarray(1) : bytes];
  connection.send({ head: encodeBlocksReply({ id, errno, text: "" }), payload: sent });
}
