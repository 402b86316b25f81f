/**
 * Answers the requests of a session: reads of metadata and data. Each looks at the state in the
 * turn in which it is called.
 */
import { CfsError, isLeaseToWrite, pause, shownName } from "@cfs/core";
import type { ClientId, Clock, GrantedLease, InodeNumber, Random, RecordLease, WantedLease } from "@cfs/core";
import { cacheName, nameCookie, promisedBytes, seek, shardOf } from "@cfs/namespace";
import { encodeBlockNames } from "../format/block-names-format.ts";
import { encodePlan } from "../format/plan-format.ts";
import { isUnordered } from "../format/quota-format.ts";
import type { QuotaRequest } from "../format/quota-format.ts";
import { encodeDirentReply, encodeInodeReply, encodeNewNamesReply, encodeNumbersReply, encodeXattrReply } from "../format/reply-format.ts";
import type { Inode, KvState } from "@cfs/namespace";
import type { Request } from "../format/session-format.ts";
import { encodeTrashPage } from "../format/trash-format.ts";
import { encodeSnapshotsReply, isViewed } from "../format/view-format.ts";
import { encodeWatchPage } from "../format/watch-format.ts";
import { honorReservations } from "../locks/reserved-locks.ts";
import { nameBlocks } from "./block-names.ts";
import { loadForRequest } from "./cold-records.ts";
import { DirectoryPages } from "./directory-pages.ts";
import { answerLock } from "./lock-requests.ts";
import { grantCounts } from "./inode-grants.ts";
import { NameAnswers } from "./name-answers.ts";
import { labelOf } from "../earlier/request-labels.ts";
import { NewNames } from "../earlier/new-names.ts";
import { OriginFence } from "../earlier/origin-fence.ts";
import type {
  FilePlanner,
  FileReader,
  FindPath,
  FindSnapshots,
  FindStep,
  LookAtOrigin,
  OtherServers,
  QuotaPort,
  SessionFigures,
  ShardLog,
  ShardLogs,
  Space,
  TrashPort,
  Watch,
} from "./ports.ts";
import { answerQuotaRequest } from "./quota-requests.ts";
import { later, mustBeAwaited, noLeases, sendError, sendNumbers, withWait } from "./replies.ts";
import type { Leases, ReplyBody, SendReply, Wait } from "./replies.ts";
import { findLog, isInTree, logAt, logOf, openSessionIn } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";
import { SortedPages } from "./sorted-pages.ts";
import { answerRange } from "./range-requests.ts";
import { answerAboutSpace } from "./space-requests.ts";
import { answerInView } from "./view-requests.ts";

/** The longest read that one request may ask for. */
const readBytesMax = 4 << 20;
const nothing = new Uint8Array(0);

export type RequestLog = Pick<ShardLog, "state" | "run" | "commit" | "whenUnlocked">;

/** What only requests need. */
export interface AnswerPorts {
  readonly random: Random;
  readonly reader: FileReader;
  /** Without it plans are empty, and mounts send all reads here. */
  readonly planner?: FilePlanner;
  /** Whether the drives of this node are. Without that knowledge no block gets a name. */
  readonly isEncrypted?: boolean;
  readonly findPath?: FindPath;
  readonly onCacheUse?: (ino: InodeNumber) => void;
  readonly findSnapshots?: FindSnapshots;
  readonly findStep?: FindStep;
  readonly lookAtOrigin?: LookAtOrigin;
  /** A client may show this snapshot from its memory for `viewHoldMs`. */
  readonly holdView?: (cut: number) => Promise<void>;
  /** Gets the shard inode counts of another one, if that has lower ones. True if it has such. */
  readonly borrowCounts?: (shard: number) => Promise<boolean>;
}

export interface RequestHandlerParts extends AnswerPorts {
  readonly shards: ShardLogs<RequestLog>;
  readonly sharing: Sharing;
  readonly others?: Pick<OtherServers, "map" | "usages">;
  readonly trash?: TrashPort;
  readonly quotas?: QuotaPort;
  readonly watch?: Watch;
  readonly space: Space;
  readonly clock: Clock;
  readonly figures: Omit<SessionFigures, "commit">;
}

export interface RequestHandlerOptions {
  /** Inode counts given to a client at once, at most. */
  readonly grantCount: number;
  /** Entries of one directory page at most, whatever was asked for. */
  readonly pageEntriesMax: number;
}

const defaults: RequestHandlerOptions = { grantCount: 8_192, pageEntriesMax: 1024 };

interface Wanted {
  readonly ino: InodeNumber;
  readonly lease?: RecordLease;
  readonly mayShare?: true;
}

export class RequestHandler {
  readonly #parts: RequestHandlerParts;
  readonly #options: RequestHandlerOptions;
  readonly #names: NewNames;
  readonly #nameAnswers: NameAnswers;
  readonly #pages: DirectoryPages;
  readonly #sorted: SortedPages;
  readonly #fence = new OriginFence();

  constructor(parts: RequestHandlerParts, options: RequestHandlerOptions = defaults) {
    this.#parts = parts;
    this.#names = new NewNames(parts.random);
    const names = { shards: parts.shards, sharing: parts.sharing, shown: this.#shown.bind(this) };
    this.#nameAnswers = new NameAnswers(names);
    this.#pages = new DirectoryPages(names, options.pageEntriesMax);
    this.#sorted = new SortedPages(parts);
    this.#options = options;
    honorReservations(parts, () => parts.shards.list[0]?.state ?? null);
  }

  /**
   * Sends exactly one reply, now or later. The result gives up a request that waits for somebody
   * else, where it can.
   */
  answer(request: Request, clientId: ClientId, send: SendReply): (() => void) | null {
    const { figures, shards } = this.#parts;
    const ino = "ino" in request ? request.ino : "parent" in request ? request.parent : undefined;
    figures.countOperation(labelOf(request), ino === undefined ? undefined : shardOf(ino, shards.list.length));
    try {
      return this.#answer(request, clientId, send);
    } catch (reason) {
      sendError(send, reason);
      return null;
    }
  }

  /** Null when its records are in memory. */
  load(request: Request): Promise<unknown> | null {
    return loadForRequest(this.#parts.shards, request);
  }

  /** No command that came before has changed what is asked for: the answer waits for none. */
  needsNoOrder(request: Request, clientId: ClientId): boolean {
    if (request.kind === "names" || request.kind === "grant" || request.kind === "view" || request.kind === "snapshots") return true;
    if (isUnordered(request) || request.kind === "firstPages" || request.kind === "blockNames") return true;
    if (request.kind === "range" || request.kind === "collect" || request.kind === "origin") return true;
    if (!("lease" in request) || request.lease === "read" || request.lease === "write") return false;
    return request.lease !== "held" || this.#parts.sharing.mayRead(clientId, request.kind === "inode" ? request.ino : request.parent);
  }

  #answer(request: Request, clientId: ClientId, send: SendReply): (() => void) | null {
    switch (request.kind) {
      case "inode":
        return this.#leased(request, clientId, send, () => this.#inodeReply(request, clientId));
      case "xattr":
        return this.#leased({ ino: request.ino, mayShare: true }, clientId, send, () => encodeXattrReply(this.#xattr(request)));
      case "dirent":
        if (request.mayShare === true) return this.#nameAnswers.answer(request, clientId, send);
        return withWait((wait) =>
          this.#whenLeased({ ino: request.parent, lease: request.lease }, clientId, send, (leases) => {
            mustBeAwaited(wait);
            this.#dirent(request, clientId, leases, send);
          }),
        );
      case "directory":
        return this.#listed(request, clientId, send);
      case "firstPages":
        return withWait((wait) => this.#pages.firstPages(request.parents, clientId, send, wait));
      case "sorted":
        return this.#listedInOrder(request, clientId, send);
      case "names":
        this.#whenUnlocked(request.parent, () => later(this.#newNames(request), send));
        break;
      case "read":
        this.#read(request, send);
        break;
      case "plan":
        send({ errno: 0, body: encodePlan(this.#parts.planner?.plan(request) ?? []) }, [], null);
        break;
      case "blockNames":
        send({ errno: 0, body: this.#blockNames(request) }, [], null);
        break;
      case "allot":
      case "store":
        throw new CfsError("NOT_SUPPORTED", "only a connection to a node has allotments");
      case "view":
        this.#inView(request, clientId, send);
        break;
      case "promised":
        sendNumbers(send, [promisedBytes(this.#stateOf(request.ino), request.ino, request.offsetBytes, request.lengthBytes)]);
        break;
      case "space":
      case "statistics":
        answerAboutSpace(this.#parts, request, send);
        break;
      case "grant":
        return withWait((wait) => {
          later(this.#grant(clientId, request.shard, wait), send);
          return null;
        });
      case "lease":
        return this.#take(clientId, request.leases, (leases) => send({ errno: 0, body: nothing, leases }, [], null));
      case "range":
      case "collect":
      case "releaseRange":
        return answerRange(this.#parts, request, clientId, send);
      case "lock":
        return answerLock(this.#parts, request.lock, clientId, send);
      default:
        later(this.#answerLater(request, clientId), send);
    }
    return null;
  }

  #answerLater(
    request: Request & { kind: "origin" | "seek" | "path" | "snapshots" | "watch" | "trash" | QuotaRequest["kind"] },
    clientId: ClientId,
  ): Promise<ReplyBody> {
    switch (request.kind) {
      case "origin":
        return this.#origin(request);
      case "seek":
        return this.#seek(request);
      case "path":
        return this.#path(request);
      case "snapshots":
        return this.#snapshots(request);
      case "watch":
        return this.#watch(request);
      case "trash":
        return this.#trash(request);
      default:
        return answerQuotaRequest(this.#parts, request, clientId);
    }
  }

  #blockNames({ files }: Request & { kind: "blockNames" }): Uint8Array {
    const { shards, isEncrypted } = this.#parts;
    return encodeBlockNames({ isSecret: isEncrypted === true, files: isEncrypted === undefined ? [] : nameBlocks(shards, files) });
  }

  #inView({ cut, request }: Request & { kind: "view" }, clientId: ClientId, send: SendReply): void {
    if (!isViewed(request)) throw new CfsError("INVALID", `a snapshot answers no request of kind ${request.kind}`);
    if (request.kind === "read") return this.#read(request, send, cut);
    const pageEntries = this.#pages.entriesMax("withInline" in request && request.withInline);
    if ("knowsOrigins" in request) this.#fence.admit(clientId);
    later(
      answerInView(this.#parts, cut, request, { pageEntries, fence: this.#fence, clientId }).then((body) => ({ errno: 0, body })),
      send,
    );
  }

  async #origin({ ino, name, isForWrite }: Request & { kind: "origin" }): Promise<ReplyBody> {
    if (this.#parts.lookAtOrigin === undefined) throw new CfsError("NOT_SUPPORTED", "this server reads no buckets");
    const validMs = await this.#parts.lookAtOrigin(ino, name, isForWrite);
    return { errno: 0, body: encodeNumbersReply([validMs === null ? 0 : Math.ceil(validMs) + 1]) };
  }

  async #snapshots({ ino, within }: Request & { kind: "snapshots" }): Promise<ReplyBody> {
    return { errno: 0, body: encodeSnapshotsReply((await this.#parts.findSnapshots?.(ino, within)) ?? []) };
  }

  async #watch({ query }: Request & { kind: "watch" }): Promise<ReplyBody> {
    if (this.#parts.watch === undefined) throw new CfsError("NOT_SUPPORTED", "this server has no feed of changes");
    return { errno: 0, body: encodeWatchPage(await this.#parts.watch(query)) };
  }

  async #trash({ query }: Request & { kind: "trash" }): Promise<ReplyBody> {
    if (this.#parts.trash === undefined) throw new CfsError("NOT_SUPPORTED", "this server has no trash");
    return { errno: 0, body: encodeTrashPage(await this.#parts.trash.answer(query)) };
  }

  #stateOf(ino: InodeNumber): KvState {
    return logOf(this.#parts.shards, ino).state;
  }

  /** Runs `work` now, or when no transaction has the inode locked any more. */
  #whenUnlocked(ino: InodeNumber, work: () => void): void {
    const unlocked = findLog(this.#parts.shards, ino)?.whenUnlocked(ino) ?? null;
    if (unlocked === null) return work();
    const again = (): void => this.#whenUnlocked(ino, work);
    unlocked.then(again, again);
  }

  /**
   * Calls `run` when the session may use the inode, with the leases that are new. The result ends
   * the wait.
   */
  #whenLeased(
    { ino, lease = "read", mayShare }: Wanted,
    clientId: ClientId,
    send: SendReply,
    run: (leases: Leases) => void,
  ): (() => void) | null {
    const { sharing } = this.#parts;
    const safely = (leases: Leases): void =>
      this.#whenUnlocked(ino, () => {
        try {
          run(leases);
        } catch (reason) {
          sendError(send, reason, leases);
        }
      });
    if (lease === "ifFree" && !sharing.mayRead(clientId, ino)) {
      const free = sharing.tryAlong(clientId, ino);
      if (free === null) throw new CfsError("BUSY", `another mount uses inode ${ino}`);
      safely([free]);
      return null;
    }
    if (isLeaseToWrite(lease) || !sharing.mayRead(clientId, ino))
      return this.#take(clientId, [{ key: ino, mode: isLeaseToWrite(lease) ? "write" : "read", ...(mayShare && { mayShare }) }], safely);
    safely(noLeases);
    return null;
  }

  #take(clientId: ClientId, leases: readonly WantedLease[], granted: (leases: Leases) => void): () => void {
    const judged = leases.map((lease) => this.#nameAnswers.judged(clientId, lease));
    return this.#parts.sharing.take(clientId, judged, granted);
  }

  #leased(wanted: Wanted, clientId: ClientId, send: SendReply, body: () => Uint8Array): (() => void) | null {
    return this.#whenLeased(wanted, clientId, send, (leases) => send({ errno: 0, body: body(), leases }, [], null));
  }

  #xattr({ ino, name }: Request & { kind: "xattr" }): Uint8Array | null {
    const state = this.#stateOf(ino);
    if (name === cacheName) this.#parts.onCacheUse?.(ino);
    return state.inode(ino) ? state.xattr(ino, name) : null;
  }

  #dirent({ parent, name, withInline }: Request & { kind: "dirent" }, clientId: ClientId, leases: Leases, send: SendReply): void {
    const dirent = this.#stateOf(parent).dirent(parent, name);
    if (dirent === null) return send({ errno: 0, body: encodeDirentReply(null, withInline), leases }, [], null);
    const granted = [...leases];
    const inode = this.#shown(dirent.ino, withInline, clientId, granted);
    const found = { dirent: { ...dirent, name, cookie: nameCookie(name) }, inode };
    send({ errno: 0, body: encodeDirentReply(found, withInline), leases: granted }, [], null);
  }

  /** The inode of an entry, when the session has a lease on it, or gets one now. */
  #shown(ino: InodeNumber, withInline: boolean, clientId: ClientId, granted: GrantedLease[]): Inode | null {
    const { shards, sharing } = this.#parts;
    // Whoever needs it asks for it, and waits.
    const log = findLog(shards, ino);
    if (log === null || log.whenUnlocked(ino) !== null) return null;
    const lease = sharing.tryAlong(clientId, ino);
    if (lease !== null) granted.push(lease);
    return lease !== null || sharing.mayRead(clientId, ino) ? this.#fence.shown(this.#inode(ino, withInline), clientId) : null;
  }

  #inodeReply({ ino, withInline, within, knowsOrigins }: Request & { kind: "inode" }, clientId: ClientId): Uint8Array {
    if (knowsOrigins === true) this.#fence.admit(clientId);
    return encodeInodeReply(this.#fence.given(this.#inode(ino, withInline, within), clientId), withInline);
  }

  #inode(ino: InodeNumber, withInline: boolean, within?: InodeNumber): Inode | null {
    const inode = withInline ? this.#stateOf(ino).inodeWithInline(ino) : this.#stateOf(ino).inode(ino);
    return inode === null || within === undefined || isInTree(this.#parts.shards, inode, within) ? inode : null;
  }

  #listed(request: Request & { kind: "directory" }, clientId: ClientId, send: SendReply): () => void {
    return withWait((wait) =>
      this.#whenLeased({ ino: request.parent }, clientId, send, (leases) =>
        later(this.#pages.page(request, clientId, leases, wait), send, leases),
      ),
    );
  }

  #listedInOrder(request: Request & { kind: "sorted" }, clientId: ClientId, send: SendReply): () => void {
    const reply = async (leases: Leases): Promise<ReplyBody> => ({ errno: 0, body: await this.#sorted.answer(request, clientId), leases });
    return withWait((wait) => {
      let cancel: (() => void) | null = null;
      this.#sorted
        .prepare(request)
        .then(() => {
          mustBeAwaited(wait);
          cancel = this.#whenLeased({ ino: request.parent }, clientId, send, (leases) => later(reply(leases), send, leases));
        })
        .catch((reason: unknown) => sendError(send, reason));
      return () => cancel?.();
    });
  }

  async #newNames({ parent, since }: Request & { kind: "names" }): Promise<ReplyBody> {
    return { errno: 0, body: encodeNewNamesReply(await this.#names.since(this.#stateOf(parent), parent, since)) };
  }

  /** Empty if it is not found. */
  async #path({ ino, isRestricted, only }: Request & { kind: "path" }): Promise<ReplyBody> {
    const found = await this.#parts.findPath?.(ino);
    if (!found) return { errno: 0, body: nothing };
    const isGiven = only === undefined ? found.isPublic || isRestricted !== true : found.path === shownName(only);
    return { errno: 0, body: isGiven ? Buffer.from(found.path) : nothing };
  }

  #read({ ino, offsetBytes, lengthBytes }: Request & { kind: "read" }, send: SendReply, cut?: number): void {
    if (lengthBytes > readBytesMax) throw new CfsError("INVALID", `a read of ${lengthBytes} bytes; at most ${readBytesMax} are possible`);
    const { clock, figures, reader } = this.#parts;
    const beganMs = clock.monotonicMs();
    reader.read(ino, offsetBytes, lengthBytes, cut).then(
      (range) => {
        figures.read.observeMs(clock.monotonicMs() - beganMs);
        figures.bytesRead += range.lengthBytes;
        send({ errno: 0, body: encodeNumbersReply([range.lengthBytes]) }, range.parts, () => range.release());
      },
      (reason: unknown) => sendError(send, reason),
    );
  }

  /** A search through a large file lets others work between its steps. */
  async #seek({ ino, offsetBytes, whence }: Request & { kind: "seek" }): Promise<ReplyBody> {
    for (let at = offsetBytes; ; await pause(this.#parts.clock, 0)) {
      const state = this.#stateOf(ino);
      const inode = state.inode(ino);
      if (!inode) throw new CfsError("STALE_HANDLE", `inode ${ino} no longer exists`);
      const found = seek(state.content, inode, at, whence);
      if (found === null) throw new CfsError("NO_DEVICE", `inode ${ino}: there is no such data or hole after offset ${offsetBytes}`);
      if (typeof found === "number") return { errno: 0, body: encodeNumbersReply([found]) };
      at = found.goesOnAt;
    }
  }

  async #grant(clientId: ClientId, shard: number, wait: Wait): Promise<ReplyBody> {
    const { shards, sharing, borrowCounts } = this.#parts;
    const log = logAt(shards, shard);
    const wish = { clientId, countMax: this.#options.grantCount, borrow: async () => (await borrowCounts?.(shard)) === true };
    const [, granted] = await Promise.all([openSessionIn(log, clientId), grantCounts(log, wish)]);
    mustBeAwaited(wait);
    const body = encodeNumbersReply([granted.begin, granted.end]);
    return { errno: 0, body, leases: sharing.freshSlots(clientId, shard, shards.list.length) };
  }
}
