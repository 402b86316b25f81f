/** What the operations of one COMPOUND call share: its session, current file and current state. */
import type { Logger } from "@cfs/core";
import { nameBytesMax } from "../limits.ts";
import type { LockRegistry } from "../locks/lock-registry.ts";
import type { Call } from "../rpc/dispatcher.ts";
import type { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import type { Located, ShareTable } from "../shares/share-table.ts";
import { isDots, SharedFile } from "../shares/shared-file.ts";
import { refusal } from "../status.ts";
import type { Client, ClientTable, Session, Slot, State, StateId } from "./client-table.ts";
import type { Layouts } from "./layouts.ts";
import { PseudoDirectory } from "./pseudo-directory.ts";

export interface Nfs4Parts {
  readonly shares: ShareTable;
  readonly clients: ClientTable;
  readonly locks: LockRegistry;
  /** Null without pNFS. */
  readonly layouts: Layouts | null;
  readonly logger: Logger;
  readonly root: PseudoDirectory;
  /** Differs between gateways, and stays over restarts. */
  readonly serverName: string;
}

export type Node = SharedFile | PseudoDirectory;

export interface Position {
  /** A deleted file is only located, so that its client can still unlock and close it. */
  readonly node: Node | Located;
  stateId: StateId | null;
}

export const zeros: string = "\0".repeat(12);
const ones = "\u00ff".repeat(12);

export class Compound {
  readonly parts: Nfs4Parts;
  readonly call: Call;
  readonly args: XdrReader;
  readonly reply: XdrWriter;
  minorVersion = 0;
  operationCount = 0;
  session: Session | null = null;
  slot: Slot | null = null;
  mustKeepReply = false;
  /** The call has run before, and this was its reply. */
  repeated: string | null = null;
  current: Position | null = null;
  saved: Position | null = null;

  constructor(parts: Nfs4Parts, call: Call) {
    this.parts = parts;
    this.call = call;
    this.args = call.args;
    this.reply = call.reply;
  }

  get client(): Client {
    if (this.session === null) throw refusal("OP_NOT_IN_SESSION");
    return this.session.client;
  }

  moveTo(node: Position["node"]): void {
    this.current = { node, stateId: null };
  }

  node(position: Position | null = this.current): Node {
    if (position === null) throw refusal("NOFILEHANDLE");
    if (position.node instanceof SharedFile || position.node instanceof PseudoDirectory) return position.node;
    throw refusal("STALE");
  }

  /** A file of any kind that can be changed. */
  shared(position: Position | null = this.current): SharedFile {
    const node = this.node(position);
    if (node instanceof PseudoDirectory) throw refusal("ROFS");
    return node;
  }

  regularFile(position: Position | null = this.current): SharedFile {
    const { kind } = this.node(position).status;
    if (kind !== "file") throw refusal(kind === "directory" ? "ISDIR" : kind === "symlink" ? "SYMLINK" : "WRONG_TYPE");
    return this.shared(position);
  }

  readName(): string {
    const name = this.args.string();
    if (name === "") throw refusal("INVAL");
    if (isDots(name) || name.includes("/") || name.includes("\0")) throw refusal("BADNAME");
    if (name.length > nameBytesMax) throw refusal("NAMETOOLONG");
    return name;
  }

  readStateId(position: Position | null = this.current): StateId {
    const id = { sequence: this.args.u32(), other: this.args.fixed(12) };
    return id.other === zeros && id.sequence === 1 ? (position?.stateId ?? id) : id;
  }

  /** The state of the client that has this id. */
  stateOf({ sequence, other }: StateId): State {
    const state = this.client.states.get(other);
    // The numbers wrap, and 0 means the present one.
    const ahead = state === undefined || sequence === 0 ? 0 : (sequence - state.sequence) | 0;
    if (state === undefined || ahead > 0) throw refusal("BAD_STATEID");
    // Calls for one layout may overtake each other (RFC 8881, section 12.5.3).
    if (ahead < 0 && state.kind !== "layout") throw refusal("OLD_STATEID");
    if (state.kind === "lock" && this.parts.locks.isLost(state.owner)) throw refusal("EXPIRED");
    return state;
  }

  /**
   * Reads a state of the current file. Null stands for the special ids of access without an OPEN.
   */
  readState(position: Position | null = this.current): State | null {
    const id = this.readStateId(position);
    if (position === null) throw refusal("NOFILEHANDLE");
    if ((id.other === zeros && id.sequence === 0) || id.other === ones) return null;
    const state = this.stateOf(id);
    if (state.owner.id !== position.node.id || state.owner.share !== position.node.share) throw refusal("BAD_STATEID");
    return state;
  }

  /** Writes the next id of a state that has changed. */
  writeChanged(state: State): void {
    state.sequence = (state.sequence % 0xffff_ffff) + 1;
    if (this.current !== null) this.current.stateId = state;
    this.reply.u32(state.sequence).fixed(state.other);
  }
}
