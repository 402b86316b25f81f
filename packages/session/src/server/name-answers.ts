/**
 * Answers the question for one name of a shared directory, with the lease on that name.
 *
 * The last holder has released the name behind its commands. So the state has the answer, whatever
 * is on its way for other names of the directory.
 */
import { isLeaseToWrite, isSlotKey, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, WantedLease } from "@cfs/core";
import { isRecordLocked, nameCookie, nameKeyOf } from "@cfs/namespace";
import type { Dirent, Inode } from "@cfs/namespace";
import { encodeNameReply } from "../format/reply-format.ts";
import type { Request } from "../format/session-format.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { mustBeAwaited, sendError, withWait } from "./replies.ts";
import type { Leases, ReplyBody, SendReply } from "./replies.ts";
import { findLog, logOf } from "./shard-logs.ts";
import type { Sharing } from "./sharing.ts";

type NameRequest = Request & { readonly kind: "dirent" };
type Logs = ShardLogs<Pick<ShardLog, "state" | "whenUnlocked">>;

export interface NameAnswersParts {
  readonly shards: Logs;
  readonly sharing: Sharing;
  /** The inode of an entry, if the session has a lease on it or gets one into `granted`. */
  readonly shown: (ino: InodeNumber, withInline: boolean, clientId: ClientId, granted: GrantedLease[]) => Inode | null;
}

export class NameAnswers {
  readonly #parts: NameAnswersParts;

  constructor(parts: NameAnswersParts) {
    this.#parts = parts;
  }

  /** Only directories are shared. A mount need not know the kind of what it asks for. */
  judged(clientId: ClientId, lease: WantedLease): WantedLease {
    if (lease.mayShare !== true) return lease;
    const { shards, sharing } = this.#parts;
    const { mayShare: _, ...exact } = lease;
    const ino = lease.key as InodeNumber;
    if (isSlotKey(ino)) return exact;
    // A directory can be removed while the request for it waits.
    return sharing.leases.held(clientId, ino) === "shared" || findLog(shards, ino)?.state.inode(ino)?.kind === "directory" ? lease : exact;
  }

  /** The result ends the wait. */
  answer(request: NameRequest, clientId: ClientId, send: SendReply): () => void {
    const wanted = { key: nameKeyOf(request.parent, request.name), mode: isLeaseToWrite(request.lease) ? "write" : "read" } as const;
    return withWait((wait) => {
      const reply = (leases: Leases): void => {
        try {
          mustBeAwaited(wait);
          const [finished, again] = [this.#whenFinished(request), (): void => reply(leases)];
          if (finished === null) send(this.#reply(request, clientId, leases[0] as GrantedLease), [], null);
          else finished.then(again, again);
        } catch (reason) {
          sendError(send, reason, leases);
        }
      };
      return this.#parts.sharing.take(clientId, [wanted], (leases) => reply(this.#raised(request, clientId, leases)));
    });
  }

  /** Null unless a transaction that has used the name is still open in this shard. */
  #whenFinished({ parent, name }: Pick<NameRequest, "parent" | "name">): Promise<void> | null {
    const log = logOf(this.#parts.shards, parent);
    return isRecordLocked(log.state.transactions(), { kind: "dirent", parent, name }) ? log.whenUnlocked(parent) : null;
  }

  /** A kernel looks a name up before it changes it. That change should need no second request. */
  #raised({ parent, name, isWriter }: NameRequest, clientId: ClientId, leases: Leases): Leases {
    const { sharing } = this.#parts;
    if (isWriter !== true || sharing.leases.held(clientId, parent) !== "shared") return leases;
    const raised = sharing.leases.tryTake(clientId, nameKeyOf(parent, name), "write");
    return raised === null ? leases : [raised];
  }

  #reply(request: NameRequest, clientId: ClientId, lease: GrantedLease): ReplyBody {
    const { shards, sharing, shown } = this.#parts;
    const { parent, name, withInline } = request;
    const [dirent, leases] = [logOf(shards, parent).state.dirent(parent, name), [lease]];
    const found = dirent && {
      dirent: { ...dirent, name, cookie: nameCookie(name) },
      inode: shown(dirent.ino, withInline, clientId, leases),
    };
    if (found?.inode && lease.mode === "write") leases.push(...this.#toChange(clientId, parent, found.dirent));
    sharing.leases.noteName(clientId, parent, request.isWriter === true || isLeaseToWrite(request.lease));
    return { errno: 0, body: encodeNameReply(name, { leaseNumber: lease.number, found }, withInline), leases };
  }

  /** Who changes a name also changes its file. */
  #toChange(clientId: ClientId, parent: InodeNumber, { ino, kind }: Dirent): GrantedLease[] {
    const { sharing } = this.#parts;
    if (kind === "directory" || slotOfKey(ino) !== slotOfKey(parent) || sharing.leases.held(clientId, ino) === "write") return [];
    const lease = sharing.tryTake(clientId, ino, "write");
    return lease === null ? [] : [lease];
  }
}
