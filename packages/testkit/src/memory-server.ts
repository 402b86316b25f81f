/**
 * A whole server in memory behind the vfs's Remote port: the real namespace over a key-value store,
 * the real answers to requests, and content as bytes in a Map. `sessionSuite` holds it to what the
 * real one does.
 *
 * Tests turn its knobs: pause, durability by hand, a crash that loses what is not durable, refused
 * commands, a lost session. Payloads are kept by the index of their entry.
 * Invariant: store + log up to `durableCount` is what survives a crash; `divergences` stays empty:
 * the server never fails a command that the client's own copy of the state let pass.
 */
import { assert, CfsError, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { decodeCommand, encodeCommand, homeShardOf, listOrphans, live, locate, rulesWithSnapshots } from "@cfs/namespace";
import type { ClientCommand, Command, KvState, Outcome, Placement } from "@cfs/namespace";
import { RequestHandler, Sharing, UnlinkedFiles } from "@cfs/session/server";
import type { FileRange, FileReader, ShardLog, ShardLogs, Space } from "@cfs/session/server";
import { MemoryRemote } from "./memory-remote.ts";
import { MemoryShards } from "./memory-shards.ts";
import type { ShardEntry } from "./memory-shards.ts";

export interface MemoryServerOptions {
  /** Payload bytes that fit. Default 1 TiB. */
  readonly capacityBytes: number;
  /** Everything becomes durable as soon as it was applied; else `makeDurable` does it. Default true. */
  readonly isDurableAtOnce: boolean;
  /** Inode counts per grant. Default 1024. */
  readonly grantCount: number;
  /** Names have at most this many entries in one page of a listing, whatever was asked. Default 10,000. */
  readonly pageEntriesMax: number;
  /** Default: one shard. */
  readonly placement: Placement;
}

const defaults: MemoryServerOptions = {
  capacityBytes: 2 ** 40,
  isDurableAtOnce: true,
  grantCount: 1024,
  pageEntriesMax: 10_000,
  placement: { shardCount: 1, isScattered: false },
};
const checkpointEntries = 256;
const nothing = (): void => undefined;

export class MemoryServer {
  readonly options: MemoryServerOptions;
  readonly divergences: string[] = [];
  /** Errno to refuse a command with, 0 to let it pass. */
  refuse: (command: Command) => number = () => 0;
  /** Makes requests wait, as a transaction does that has locked the inode. */
  whenUnlocked: ShardLog["whenUnlocked"] = () => null;
  readonly #shards: MemoryShards;
  readonly #payloads: Map<number, Uint8Array> = new Map();
  readonly #remotes: Set<MemoryRemote> = new Set();
  #log: ShardEntry[] = [];
  #durableCount = 0;
  #nextIndex = 1;
  /** Several remotes share the file system as mounts do. */
  readonly sharing: Sharing = new Sharing();
  readonly handler: RequestHandler;
  readonly unlinked: UnlinkedFiles;
  #clients = 0;
  #cutCount = 0;

  constructor(options: Partial<MemoryServerOptions> = {}) {
    this.options = { ...defaults, ...options };
    const { placement } = this.options;
    this.#shards = new MemoryShards(placement);
    const drives = [0, 1, 2].map((index) => ({ index, id: `drive${index}`, node: 1, state: "ok" as const }));
    const { sharing } = this;
    const figures = { bytesRead: 0, bytesWritten: 0, read: { observeMs: nothing }, countOperation: nothing };
    const reader = { read: async (...range: Parameters<FileReader["read"]>) => this.#read(...range) };
    const shards = { placement, list: this.#shards.states.map((_, shard) => this.#logOf(shard)) };
    this.handler = new RequestHandler(
      { shards, sharing, reader, space: this.#space(), clock: systemClock(), random: systemRandom(), figures },
      this.options,
    );
    this.unlinked = new UnlinkedFiles({ shards, sharing, logger: silentLogger });
    this.sharing.recallBy((clientId, lease) => this.#remoteOf(clientId)?.recalled(lease));
    const { shardCount } = placement;
    const time = { sec: 1, nsec: 0 };
    for (let shard = 0; shard < shardCount; shard++)
      this.#mustRun({ type: "format", clusterId: "memory", shard, shardCount, drives, uid: 0, gid: 0, time }, shard);
  }

  /** Commands of the server's own succeed, and are durable at once. */
  #logOf(shard: number): ShardLogs<Pick<ShardLog, "state" | "run" | "commit" | "whenUnlocked">>["list"][number] {
    const stateOf = (): KvState => this.#shards.states[shard] as KvState;
    const run = (command: Command): Promise<Outcome> => Promise.resolve(this.#mustRun(command, shard));
    return {
      get state() {
        return stateOf();
      },
      run,
      commit: run,
      whenUnlocked: (ino) => this.whenUnlocked(ino),
    };
  }

  /** Of the shard that has the inode. */
  stateOf(ino: InodeNumber): KvState {
    return this.#shards.stateOf(ino);
  }

  #sumOf(name: "allocatedBytes" | "inodes" | "reservedBytes"): number {
    return this.#shards.states.reduce((sum, state) => sum + state.usage()[name], 0);
  }

  get inodeCount(): number {
    return this.#sumOf("inodes");
  }

  #remoteOf(clientId: ClientId): MemoryRemote | undefined {
    return [...this.#remotes].find((remote) => remote.clientId === clientId);
  }

  /** Allows snapshots and retention. */
  raiseRules(): void {
    for (const shard of this.#shards.states.keys()) this.#mustRun({ type: "raiseRules", version: rulesWithSnapshots }, shard);
  }

  /** Keeps a cut of what has arrived so far, and returns its number. */
  keepCut(): number {
    const cut = ++this.#cutCount;
    this.raiseRules();
    this.#mustRun({ type: "changeSnapshots", change: { kind: "reserve", cut } }, 0);
    for (const shard of this.#shards.states.keys()) this.#mustRun({ type: "changeSnapshots", change: { kind: "keep", cut } }, shard);
    return cut;
  }

  dropCut(cut: number): void {
    for (const shard of this.#shards.states.keys())
      this.#mustRun({ type: "changeSnapshots", change: { kind: "drop", cuts: [cut] } }, shard);
  }

  /** Opens a session of its own. */
  connect(): MemoryRemote {
    const remote = new MemoryRemote(this, this.newSession());
    this.#remotes.add(remote);
    return remote;
  }

  newSession(): ClientId {
    const clientId = (++this.#clients).toString(16).padStart(32, "0") as ClientId;
    for (const shard of this.#shards.states.keys()) this.#mustRun({ type: "openSession", clientId }, shard);
    return clientId;
  }

  /** Ends a session: its orphans go, as after an unmount or a fence. */
  async endSession(clientId: ClientId): Promise<void> {
    for (const [shard, state] of this.#shards.states.entries()) {
      this.#mustRun({ type: "closeSession", clientId }, shard);
      for (const { ino, owner } of await listOrphans(state, 0, 10_000)) if (owner === clientId) this.#mustRun({ type: "reap", ino }, shard);
    }
    this.makeDurable();
    this.sharing.drop(clientId);
  }

  disconnected(remote: MemoryRemote): void {
    this.#remotes.delete(remote);
  }

  /** Runs a session's command once, whatever was sent before. Returns the errno of a refusal. */
  submit(clientId: ClientId, seq: number, sent: ClientCommand, payload: readonly Uint8Array[]): number {
    const lastSeq = this.#shards.lastSeq(clientId);
    if (lastSeq === null) throw new CfsError("STALE_HANDLE", `session ${clientId} is unknown`);
    if (seq <= lastSeq) return 0;
    assert(seq === lastSeq + 1, `command ${seq} follows ${lastSeq}`);
    const command = this.unlinked.commandFor(sent, clientId);
    const errno = this.refuse(command);
    const logged: Command = errno === 0 ? decodeCommand(encodeCommand(command)) : { type: "refuse", errno };
    const shard = homeShardOf(sent, this.options.placement.shardCount);
    const entry: ShardEntry = { shard, command: logged, clientId, seq, index: this.#store(payload) };
    const outcome = this.#shards.apply(entry);
    this.#log.push(entry);
    if (logged.type === "handOver") this.unlinked.passOn(logged.ino, logged.clientId).catch((reason: unknown) => this.#note(reason));
    if (outcome.errno === 0 || errno !== 0) return errno;
    this.divergences.push(`command ${seq} failed with ${outcome.errno}: ${JSON.stringify(command)}`);
    return outcome.errno;
  }

  #note(reason: unknown): void {
    this.divergences.push(CfsError.from(reason).message);
  }

  /** Everything applied so far survives a crash. Sessions hear of it. */
  makeDurable(): void {
    this.#durableCount = this.#log.length;
    if (this.#log.length >= checkpointEntries) this.#checkpoint();
    for (const remote of this.#remotes) remote.noteDurable();
  }

  durableSeqOf(clientId: ClientId): number {
    for (let at = this.#durableCount - 1; at >= 0; at--) {
      const entry = this.#log[at] as ShardEntry;
      if (entry.clientId === clientId && entry.seq > 0) return entry.seq;
    }
    const firstLater = this.#log.slice(this.#durableCount).find((entry) => entry.clientId === clientId && entry.seq > 0);
    return firstLater === undefined ? (this.#shards.lastSeq(clientId) ?? 0) : firstLater.seq - 1;
  }

  /** Loses everything that is not durable; sessions reconnect and send it again. */
  crash(): void {
    this.#log = this.#log.slice(0, this.#durableCount);
    this.#shards.restart();
    for (const entry of this.#log) this.#shards.apply(entry);
    for (const remote of this.#remotes) remote.reconnect();
  }

  /** Forgets a session without a word, as a server that lost patience does. */
  async loseSession(remote: MemoryRemote, message: string): Promise<void> {
    const old = remote.clientId;
    await this.endSession(old);
    remote.sessionLost(this.newSession(), message);
  }

  get availableBytes(): number {
    return Math.max(0, this.options.capacityBytes - this.#sumOf("allocatedBytes"));
  }

  #space(): Space {
    const availableBytes = (): number => this.availableBytes;
    const freeBytes = (): number => this.availableBytes + this.#sumOf("reservedBytes");
    return {
      get availableBytes() {
        return availableBytes();
      },
      get report() {
        return { freeBytes: freeBytes() };
      },
      isVague: false,
      refresh: () => Promise.resolve(),
      spend: nothing,
    };
  }

  #read(ino: InodeNumber, offsetBytes: number, wantedBytes: number, cut: number = live): FileRange {
    const view = this.stateOf(ino).at(cut);
    const inode = view.inode(ino);
    if (inode === null) throw new CfsError("STALE_HANDLE", `inode ${ino} is gone`);
    const lengthBytes = Math.max(0, Math.min(wantedBytes, inode.sizeBytes - offsetBytes));
    const parts: Uint8Array[] = [];
    for (const piece of locate(view, inode, offsetBytes, lengthBytes)) {
      if (piece.source.kind !== "log") {
        parts.push(new Uint8Array(piece.lengthBytes));
        continue;
      }
      const { entryIndex, payloadOffsetBytes } = piece.source;
      const bytes = this.#payloads.get(entryIndex);
      assert(bytes !== undefined, "the payload of an extent is here");
      parts.push(bytes.subarray(payloadOffsetBytes, payloadOffsetBytes + piece.lengthBytes));
    }
    return { lengthBytes, parts, release: () => undefined };
  }

  #mustRun(command: Command, shard: number): Outcome {
    const entry: ShardEntry = { shard, command, clientId: null, seq: 0, index: this.#nextIndex++ };
    const outcome = this.#shards.apply(entry);
    assert(outcome.errno === 0, `the server's own ${command.type} succeeds`);
    this.#log.push(entry);
    this.makeDurable();
    return outcome;
  }

  #store(payload: readonly Uint8Array[]): number {
    const index = this.#nextIndex++;
    if (payload.length > 0) this.#payloads.set(index, Buffer.concat(payload));
    return index;
  }

  /** Only while everything is durable: the store never gets ahead of what survives. */
  #checkpoint(): void {
    this.#shards.store();
    this.#log = [];
    this.#durableCount = 0;
  }
}
