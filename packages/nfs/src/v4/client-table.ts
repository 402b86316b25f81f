/**
 * What the gateway knows of NFSv4 clients: sessions, open files, locks and layouts. All of it is
 * in memory. Ids are random, so those from before a restart are unknown, and the client recovers.
 */
import type { Logger, Random } from "@cfs/core";
import { wholeFile } from "../locks/lock-registry.ts";
import type { LockOwner, LockRegistry } from "../locks/lock-registry.ts";
import type { Peer } from "../rpc/dispatcher.ts";
import type { Located } from "../shares/share-table.ts";
import { refusal } from "../status.ts";

export interface StateProtection {
  readonly principal: string;
  /** Null for SP4_NONE. */
  readonly connections: WeakSet<Peer> | null;
}

export interface Client {
  readonly id: string;
  /** The name that the client keeps over restarts. The lock registry uses it too. */
  readonly key: string;
  /** Changes when the client restarts. */
  readonly verifier: string;
  /** The user who made it, before any squashing. Null for AUTH_NONE. */
  readonly creatorUid: number | null;
  /** Null without Kerberos. */
  readonly protection: StateProtection | null;
  readonly sessions: Set<Session>;
  readonly states: Map<string, State>;
  /** Those of its states that are layouts, by their file. */
  readonly layouts: Map<string, LayoutState>;
  address: string;
  /** The last CREATE_SESSION. It has no reply while the client is not confirmed. */
  readonly creation: Slot;
  hasReclaimed: boolean;
  silentSeconds: number;
}

export interface Slot {
  sequence: number;
  isBusy: boolean;
  reply: string | null;
  /** Of the last call. */
  sender: string;
}

export interface Session {
  readonly id: string;
  readonly client: Client;
  readonly slots: readonly Slot[];
  readonly operationsMax: number;
  readonly requestBytesMax: number;
  readonly replyBytesMax: number;
  readonly keptReplyBytesMax: number;
}

export interface StateId {
  sequence: number;
  readonly other: string;
}

export interface OpenState extends StateId {
  readonly kind: "open";
  readonly owner: LockOwner;
  readonly locks: Set<LockState>;
  /** Bit 1 is reading, bit 2 is writing. */
  access: number;
  deny: number;
  /** The first users whom OPEN has allowed to read and to write. */
  readerUid: number | null;
  writerUid: number | null;
}

export interface LockState extends StateId {
  readonly kind: "lock";
  readonly owner: LockOwner;
  readonly open: OpenState;
}

export interface LayoutState extends StateId {
  readonly kind: "layout";
  readonly owner: Located;
}

export type State = OpenState | LockState | LayoutState;

/** Tells the keys of these clients from those of NLM. It is part of the records on disk. */
export const keyPrefix = "nfs4 ";
const clientsMax = 4096;
const statesMax = 1 << 20;
const statesPerClient = 1 << 17;

export class ClientTable {
  readonly clients: Map<string, Client> = new Map();
  readonly sessions: Map<string, Session> = new Map();
  readonly leaseSeconds: number;
  readonly #parts: { readonly locks: LockRegistry; readonly random: Random; readonly logger: Logger };
  readonly #opensByFile = new Map<string, readonly OpenState[]>();
  #stateCount = 0;

  constructor(parts: { readonly locks: LockRegistry; readonly random: Random; readonly logger: Logger }, leaseSeconds: number) {
    this.#parts = parts;
    this.leaseSeconds = leaseSeconds;
  }

  newId(lengthBytes: number): string {
    return String.fromCharCode(...this.#parts.random.bytes(new Uint8Array(lengthBytes)));
  }

  withKey(key: string): Client[] {
    return [...this.clients.values()].filter((client) => client.key === key);
  }

  /** A call that runs may be an OPEN, which has recorded its client but has no state yet. */
  keysWithOpenFiles(): string[] {
    return [...this.clients.values()].filter((client) => client.states.size > 0 || isWaiting(client)).map(({ key }) => key);
  }

  /** NLM has no share reservations, so its clients delay no OPEN. */
  get awaitsOpens(): boolean {
    return [...this.#parts.locks.grace.awaited].some((key) => key.startsWith(keyPrefix));
  }

  add(identity: Pick<Client, "key" | "verifier" | "creatorUid" | "protection" | "address">): Client {
    const { key } = identity;
    for (const other of this.clients.values()) {
      if (other.creation.reply === null && (other.key === key || this.clients.size >= clientsMax)) this.clients.delete(other.id);
    }
    if (this.clients.size >= clientsMax) throw refusal("DELAY");
    const client: Client = {
      id: this.newId(8),
      ...identity,
      sessions: new Set(),
      states: new Map(),
      layouts: new Map(),
      // A denied lock shows the id to other clients. Without this number, they get no session.
      creation: { ...newSlot(), sequence: Buffer.from(this.newId(4), "latin1").readUInt32BE() >>> 1 },
      hasReclaimed: false,
      silentSeconds: 0,
    };
    this.clients.set(client.id, client);
    return client;
  }

  async remove(client: Client): Promise<void> {
    if (!this.clients.delete(client.id) || client.creation.reply === null) return;
    for (const session of client.sessions) this.removeSession(session);
    for (const state of client.states.values()) this.forget(client, state);
    await this.#parts.locks.drop(client.key);
  }

  removeSession(session: Session): void {
    this.sessions.delete(session.id);
    session.client.sessions.delete(session);
  }

  opensOf({ share, id }: Located): readonly OpenState[] {
    return this.#opensByFile.get(share.tag + id) ?? [];
  }

  layoutOf(client: Client, { share, id }: Located): LayoutState | undefined {
    return client.layouts.get(share.tag + id);
  }

  addState<Added extends State>(client: Client, state: Added): Added {
    if (!this.clients.has(client.id)) throw refusal("BADSESSION");
    if (this.#stateCount >= statesMax || client.states.size >= statesPerClient) throw refusal("NOSPC");
    this.#stateCount++;
    client.states.set(state.other, state);
    if (state.kind === "lock") state.open.locks.add(state);
    else if (state.kind === "layout") client.layouts.set(state.owner.share.tag + state.owner.id, state);
    else this.#opensByFile.set(state.owner.share.tag + state.owner.id, [...this.opensOf(state.owner), state]);
    return state;
  }

  forget(client: Client, state: State): void {
    if (!client.states.delete(state.other)) return;
    this.#stateCount--;
    if (state.kind === "lock") return void state.open.locks.delete(state);
    const key = state.owner.share.tag + state.owner.id;
    if (state.kind === "layout") return void client.layouts.delete(key);
    const others = this.opensOf(state.owner).filter((open) => open !== state);
    const layout = client.layouts.get(key);
    if (layout !== undefined && !others.some(({ owner }) => owner.client === client.key)) this.forget(client, layout);
    if (others.length === 0) this.#opensByFile.delete(key);
    else this.#opensByFile.set(key, others);
  }

  async close(client: Client, open: OpenState): Promise<void> {
    const locks = [...open.locks];
    for (const state of [...locks, open]) this.forget(client, state);
    for (const { owner } of locks) await this.#parts.locks.unlock(owner, wholeFile);
  }

  /** Called once a second. A client that waits for a reply is not silent. */
  async tick(): Promise<void> {
    const expired: Client[] = [];
    for (const client of this.clients.values()) {
      if (++client.silentSeconds > 1.5 * this.leaseSeconds && !isWaiting(client)) expired.push(client);
    }
    for (const { address } of expired) this.#parts.logger.info("the lease of a client has ended", { client: address });
    await Promise.all(expired.map((client) => this.remove(client)));
  }
}

function isWaiting({ sessions }: Client): boolean {
  return [...sessions].some(({ slots }) => slots.some(({ isBusy }) => isBusy));
}

export function newSlot(): Slot {
  return { sequence: 0, isBusy: false, reply: null, sender: "" };
}
