/**
 * Answers the question for one name of a shared directory, with the lease on that name.
 *
 * The last holder has released the name behind its commands. So the state has the answer, whatever
 * is on its way for other names of the directory.
 */
import { isDefect, isLeaseToWrite, isSlotKey, slotOfKey } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber, Name, WantedLease } from "@cfs/core";
import { isRecordLocked, nameCookie, nameKeyOf } from "@cfs/namespace";
import type { Dirent, Inode } from "@cfs/namespace";
import type { FetchedName } from "@cfs/vfs";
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
    const { parent, withInline, next = [] } = request;
    const { state } = logOf(shards, parent);
    const [names, leases]: [FetchedName[], GrantedLease[]] = [[], []];
    const add = (name: Name, dirent: Dirent | null, granted: GrantedLease): void => {
      leases.push(granted);
      const found = dirent && {
        dirent: { ...dirent, name, cookie: nameCookie(name) },
        inode: shown(dirent.ino, withInline, clientId, leases),
      };
      if (found?.inode && granted.mode === "write") leases.push(...this.#toChange(clientId, parent, found.dirent));
      names.push({ name, leaseNumber: granted.number, found });
    };
    const first = state.dirent(parent, request.name);
    add(request.name, first, lease);
    const isWriter = request.isWriter === true || isLeaseToWrite(request.lease);
    // A reader that misses names waits for a writer, and would take them away from it.
    const getsNext = sharing.leases.noteName(clientId, parent, isWriter) && (isWriter || first !== null);
    for (const name of getsNext ? next : []) {
      const dirent = this.#guessed(request, name);
      if (dirent === "unreadable") break;
      // Here the work of another mount begins.
      if ((dirent === null) !== (first === null)) break;
      const granted = this.#takeIfFree(clientId, parent, name, isWriter);
      if (granted !== null) add(name, dirent, granted);
    }
    return { errno: 0, body: encodeNameReply(names, withInline), leases };
  }

  /** Who changes a name also changes its file. */
  #toChange(clientId: ClientId, parent: InodeNumber, { ino, kind }: Dirent): GrantedLease[] {
    const { sharing } = this.#parts;
    if (kind === "directory" || slotOfKey(ino) !== slotOfKey(parent) || sharing.leases.held(clientId, ino) === "write") return [];
    const lease = sharing.tryTake(clientId, ino, "write");
    return lease === null ? [] : [lease];
  }

  /**
   * Damage must show before a lease is granted. An error would not tell the mount of its leases.
   */
  #guessed({ parent, withInline }: NameRequest, name: Name): Dirent | null | "unreadable" {
    const { shards } = this.#parts;
    try {
      const dirent = logOf(shards, parent).state.dirent(parent, name);
      if (dirent !== null) findLog(shards, dirent.ino)?.state[withInline ? "inodeWithInline" : "inode"](dirent.ino);
      return dirent;
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      return "unreadable";
    }
  }

  /** Under a lease that the session has already, its own changes may still be on their way. */
  #takeIfFree(clientId: ClientId, parent: InodeNumber, name: Name, isWriter: boolean): GrantedLease | null {
    const [{ sharing }, key] = [this.#parts, nameKeyOf(parent, name)];
    if (sharing.leases.held(clientId, key) !== "none" || this.#whenFinished({ parent, name }) !== null) return null;
    return sharing.tryTake(clientId, key, isWriter ? "write" : "read");
  }
}
