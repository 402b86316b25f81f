/** Who makes a request, with the user and group that the file system stores for that caller. */
import { type IdRange, type InodeNumber, mayActAs, nobodyId } from "@cfs/core";
import type { Caller, Vfs } from "@cfs/vfs";
import { idsOf, unnamedId } from "./callers.ts";
import type { Presented } from "./encode.ts";
import type { Request } from "./request.ts";

export interface RequestCallersOptions {
  readonly presented: Presented | null;
  readonly allowedIds: IdRange | null;
}

/** A user or group that the machine has no grant for. No kernel has judged what nobody may do. */
function squashed(ids: IdRange, uid: number, gid: number, pid: number): Caller {
  return { uid: mayActAs(ids, uid) ? uid : nobodyId, gid: mayActAs(ids, gid) ? gid : nobodyId, pid, groups: [] };
}

export class RequestCallers {
  readonly #vfs: Pick<Vfs, "mayHaveSetId" | "hasTrash">;
  readonly #options: RequestCallersOptions;
  #last: Caller = { uid: 0, gid: 0, pid: 0, groups: null };

  constructor(vfs: Pick<Vfs, "mayHaveSetId" | "hasTrash">, options: RequestCallersOptions) {
    this.#vfs = vfs;
    this.#options = options;
  }

  storedUid(uid: number): number {
    return this.#options.presented?.uid ?? uid;
  }

  storedGid(gid: number): number {
    return this.#options.presented?.gid ?? gid;
  }

  /** See `Context.caller`. */
  callerOf(request: Request): Caller {
    const { pid } = request;
    const last = this.#last;
    const uid = this.storedUid(request.uid);
    const gid = this.storedGid(request.gid);
    const ids = this.#options.allowedIds;
    if (ids !== null && !(mayActAs(ids, uid) && mayActAs(ids, gid))) return squashed(ids, uid, gid, pid);
    if (last.uid === uid && last.gid === gid && last.pid === pid) return last;
    this.#last = { uid, gid, pid, groups: null };
    return this.#last;
  }

  /** See `Context.changer`. */
  changerOf(request: Request, ino: InodeNumber): Caller {
    return request.uid === unnamedId && this.#vfs.mayHaveSetId(ino) ? this.#searched(request) : this.callerOf(request);
  }

  /** See `Context.remover`. */
  removerOf(request: Request): Caller {
    return request.uid === unnamedId && this.#vfs.hasTrash?.() === true ? this.#searched(request) : this.callerOf(request);
  }

  /**
   * It costs 20 µs, and cannot be cached: the thread of a file server changes its user all the
   * time.
   */
  #searched(request: Request): Caller {
    const caller = this.callerOf(request);
    const ids = idsOf(request.pid);
    return ids === null ? caller : { ...caller, uid: this.storedUid(ids.uid), gid: this.storedGid(ids.gid) };
  }
}
