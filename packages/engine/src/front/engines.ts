/** The engine of the newest roster, as the sessions use it. They outlive it. */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import { isLockByClient } from "@cfs/namespace";
import type { ClientCommand, SetXattr } from "@cfs/namespace";
import type { OtherServers, SessionServerParts } from "@cfs/session/server";
import type { Team } from "../shards/team.ts";
import type { TierAdmission } from "../io/tier-hooks.ts";

type PortName = "planner" | "reader" | "writer" | "mountSegments" | "space" | "onApplied" | "endSession" | "borrowCounts";
type FeatureName = "findPath" | "findSnapshots" | "findStep" | "holdView" | "trash" | "onCacheUse" | "quotas" | "watch";
export type SessionPorts = Required<Pick<SessionServerParts, PortName | FeatureName>>;

export interface EnginePorts extends SessionPorts {
  readonly team: Team;
  readonly usages: OtherServers["usages"];
  readonly tier: () => TierAdmission | null;
  readonly serves: (ino: InodeNumber) => boolean;
  readonly onLock: (command: SetXattr, clientId: ClientId) => void;
}

/**
 * Nothing is packed between two engines. So much may gather in the journal, and then mounts wait.
 */
const unpackedBytesMax = 256 << 20;
/** The same as a share of the free space. */
const unpackedShare = 1 / 8;
const waitingLocksMax = 65_536;

export class Engines {
  #now: EnginePorts | null = null;
  #changed: PromiseWithResolvers<void> = Promise.withResolvers();
  #isClosed = false;
  /** Since the last engine has closed. */
  #unpackedBytes = 0;
  readonly #waitingLocks: Parameters<EnginePorts["onLock"]>[] = [];

  /** Its team may be over. It still reads and writes segments then, until the next one is open. */
  get now(): EnginePorts {
    if (this.#now === null) throw new CfsError("AGAIN", "this server does not serve yet");
    return this.#now;
  }

  get isOpen(): boolean {
    return this.#now !== null && !this.#isClosed;
  }

  enter(ports: EnginePorts): void {
    this.#now = ports;
    this.#changed.resolve();
    this.#changed = Promise.withResolvers();
    this.#handOn();
  }

  #handOn(): void {
    this.#unpackedBytes = 0;
    for (const lock of this.#waitingLocks.splice(0)) this.now.onLock(...lock);
  }

  applied(command: ClientCommand, entryIndex: number, clientId: ClientId): void {
    const { team, onApplied, onLock } = this.now;
    const isBetween = team.isOver && !this.#isClosed;
    if (!isBetween) onApplied(command, entryIndex, clientId);
    // The next packer finds it in the state.
    else if (command.type === "write" && command.source.kind === "payload") this.#unpackedBytes += command.lengthBytes;
    if (command.type !== "setXattr" || !isLockByClient(command)) return;
    if (isBetween) this.#waitingLocks.push([command, clientId]);
    else onLock(command, clientId);
  }

  whenAcknowledgeable(): Promise<void> | null {
    const { space } = this.now;
    const isJournalLong = this.#unpackedBytes > 0 && this.#unpackedBytes > Math.min(unpackedBytesMax, unpackedShare * space.availableBytes);
    if (!isJournalLong && this.#waitingLocks.length < waitingLocksMax) return space.whenAcknowledgeable?.() ?? null;
    return this.#changed.promise.then(() => this.whenAcknowledgeable() ?? undefined);
  }

  /** Does the work again with the next engine if the end of a roster may have made it fail. */
  async insist<Result>(work: (ports: EnginePorts) => Promise<Result>): Promise<Result> {
    for (;;) {
      const [ports, changed] = [this.now, this.#changed.promise];
      try {
        if (!ports.team.isOver) return await work(ports);
      } catch (reason) {
        if (!ports.team.isOver) throw reason;
      }
      await changed;
      if (this.#isClosed) throw new CfsError("AGAIN", "this server does not serve any more");
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#changed.resolve();
    this.#handOn();
  }
}

function spaceOf(engines: Engines): SessionPorts["space"] {
  return {
    get availableBytes() {
      return engines.now.space.availableBytes;
    },
    get restingBytes() {
      return engines.now.space.restingBytes ?? this.availableBytes;
    },
    get windowBytes() {
      return engines.now.space.windowBytes ?? this.availableBytes;
    },
    get report() {
      return engines.now.space.report;
    },
    get isVague() {
      return engines.now.space.isVague;
    },
    refresh: () => engines.now.space.refresh(),
    pace: (bytes) => engines.now.space.pace?.(bytes) ?? null,
    awaitSpace: async (bytes) => (await engines.now.space.awaitSpace?.(bytes)) ?? false,
    spend: (bytes) => engines.now.space.spend(bytes),
    whenAcknowledgeable: () => engines.whenAcknowledgeable(),
  };
}

/** Ports that follow the engines. The front adds the reader. */
export function followingPorts(engines: Engines): Omit<SessionPorts, "reader"> {
  const atCoordinator = <Result>(work: (ports: EnginePorts) => Promise<Result>): Promise<Result> =>
    engines.insist((ports) =>
      ports.team.isCoordinator ? work(ports) : Promise.reject(new CfsError("INVALID", "only the coordinator answers this")),
    );
  return {
    planner: { plan: (request) => engines.now.planner.plan(request) },
    writer: {
      get rawBytesMax() {
        return engines.now.writer.rawBytesMax;
      },
      write: (pieces) =>
        pieces.every(({ ino }) => engines.now.serves(ino))
          ? engines.now.writer.write(pieces)
          : Promise.reject(new CfsError("AGAIN", "the shard has moved")),
      expectFile: (ino, parent) => engines.now.writer.expectFile?.(ino, parent),
    },
    mountSegments: { allot: (ino, rawBytes) => engines.now.mountSegments.allot(ino, rawBytes) },
    space: spaceOf(engines),
    onApplied: (command, entryIndex, clientId) => engines.applied(command, entryIndex, clientId),
    onCacheUse: (ino) => (engines.now.serves(ino) ? engines.now.onCacheUse(ino) : undefined),
    endSession: (clientId) => engines.insist((ports) => ports.endSession(clientId)),
    borrowCounts: (shard) => engines.insist((ports) => ports.borrowCounts(shard)),
    findPath: (ino) => engines.insist((ports) => ports.findPath(ino)),
    findSnapshots: (directory, tenant) => atCoordinator((ports) => ports.findSnapshots(directory, tenant)),
    findStep: (cut, directory) => engines.insist((ports) => ports.findStep(cut, directory)),
    holdView: (cut) => engines.insist((ports) => ports.holdView(cut)),
    watch: (query) => atCoordinator((ports) => ports.watch(query)),
    trash: {
      answer: (query) => atCoordinator(({ trash }) => trash.answer(query)),
      mayRestore: (id, ids) => engines.insist(({ trash }) => trash.mayRestore(id, ids)),
    },
    quotas: {
      get bars() {
        return engines.now.quotas.bars;
      },
      get news() {
        return engines.now.quotas.news;
      },
      credit: (clientId, wishes) => engines.insist(({ quotas }) => quotas.credit(clientId, wishes)),
      report: (accounts) => engines.insist(({ quotas }) => quotas.report(accounts)),
      usageOf: (tree) => engines.insist(({ quotas }) => quotas.usageOf(tree)),
      tooFullFor: (accounts, bytes) => engines.insist(({ quotas }) => quotas.tooFullFor(accounts, bytes)),
    },
  };
}
