/**
 * Makes one connection of an earlier mount look like a lane of today.
 *
 *   the mount                                  the adapter
 *   learns a map only from a welcome           ends the connection when the map changes
 *   claims a whole server, or nothing if new   claims all shards of this node
 *   asks before its claim is answered          holds these messages back
 *   has all fcntl locks at the coordinator     relays them to the node of the file
 *
 * Invariant: the first claim counts only together with the fcntl locks of these shards. Otherwise
 * it would free them.
 */
import { assert, CfsError, slotOfKey } from "@cfs/core";
import type { LockMessage } from "../format/lease-format.ts";
import { ListsAhead, splitLists } from "../format/long-lists.ts";
import type { Routes } from "../format/map-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import { decodeClientMessage, encodeClientMessage } from "../format/session-format.ts";
import type { ClientMessage, Hello } from "../format/session-format.ts";
import { fileKey, parseKey } from "../locks/lock-table.ts";
import { LockRelay } from "./lock-relay.ts";
import type { RelayedLocks } from "./lock-relay.ts";

type Claim = ClientMessage & { readonly type: "claim" };
type Leased = ServerMessage & { readonly type: "leased" };

export interface AdaptedLink {
  /** Takes over `payload`, also after the end. Never throws. */
  pass(message: ClientMessage, payload: Uint8Array | null): void;
  /** Runs `work` when all earlier commands are applied, unless the connection has ended. */
  inOrder(work: () => void): void;
  /** Nothing is held back any more. */
  onRoom(): void;
  /** The mount then closes its other connections, and greets all servers again. */
  end(): void;
}

export interface MountAdapterParts {
  readonly link: AdaptedLink;
  readonly hello: Hello;
  readonly generation: number;
  readonly send: (server: number, locks: RelayedLocks) => Promise<void>;
}

interface Held {
  readonly message: ClientMessage;
  readonly payload: Uint8Array | null;
  readonly head: Uint8Array;
}

const emptyClaim: Claim = { type: "claim", leases: [], openFiles: [], locks: [] };
/** These need no claim, and have no place in the order of the session. */
const passing: ReadonlySet<ClientMessage["type"]> = new Set(["hello", "ping", "lists", "standBy", "load", "version"]);
/** Roughly the memory of a decoded message. */
const messageBytes = 256;

export class MountAdapter {
  readonly generation: number;
  readonly #parts: MountAdapterParts;
  /** Null before the welcome. */
  #routes: Routes | null = null;
  /** On the coordinator: one for each other server of the map. */
  #relays: readonly LockRelay[] = [];
  #state: "unclaimed" | "claiming" | "answered" | "open" = "unclaimed";
  /** The first one, until it is answered. */
  #claim: Claim = emptyClaim;
  /** Its part that the mount has sent to the coordinator. Null until that has come. */
  #relayedLocks: readonly LockMessage[] | null;
  readonly #relayedLists = new ListsAhead();
  #relayedNumber = 0;
  readonly #held: Held[] = [];
  /** The connection pauses when this grows. */
  heldBytes = 0;

  constructor(parts: MountAdapterParts) {
    this.#parts = parts;
    this.generation = parts.generation;
    this.#relayedLocks = this.#isAtCoordinator || !parts.hello.isReturning ? [] : null;
  }

  get #isAtCoordinator(): boolean {
    return this.#parts.hello.epoch === 0;
  }

  /** Takes over `payload`. `head` is borrowed. */
  take(message: ClientMessage, payload: Uint8Array | null, head: Uint8Array): void {
    const { link } = this.#parts;
    // The mount sends its claim only when the commands that it repeats are durable.
    const isRepeated = this.#state === "unclaimed" && message.type === "command";
    if (this.#routes === null || isRepeated || passing.has(message.type)) link.pass(message, payload);
    else if (payload !== null && message.type !== "command") throw new CfsError("INVALID", `a ${message.type} has no payload`);
    else if (this.#state === "open") this.#forward({ message, payload, head });
    else if (this.#state === "unclaimed" && message.type === "claim") this.#beginClaim(message);
    else {
      this.#held.push({ message, payload, head: Buffer.from(head) });
      this.heldBytes += messageBytes + head.length + (payload?.length ?? 0);
    }
  }

  takeRelayed({ number, heads }: RelayedLocks): void {
    if (number <= this.#relayedNumber) return;
    if (number !== ++this.#relayedNumber) return this.#parts.link.end();
    for (const head of heads) {
      const message = decodeClientMessage(head);
      if (message.type === "lists") this.#relayedLists.add(message);
      else if (message.type !== "claim") this.take(message, null, head);
      else if (this.#relayedLocks === null) {
        this.#relayedLocks = this.#relayedLists.join(message).locks;
        this.#claimIfWhole();
      }
    }
  }

  #beginClaim(claim: Claim): void {
    this.#state = "claiming";
    this.#claim = claim;
    this.#claimIfWhole();
  }

  #claimIfWhole(): void {
    if (this.#state !== "claiming" || this.#relayedLocks === null) return;
    this.#claim = { ...this.#claim, locks: [...this.#claim.locks, ...this.#relayedLocks] };
    this.#passClaim(this.#claim);
  }

  #passClaim(claim: Claim): void {
    assert(this.#routes !== null, "a claim comes after the welcome");
    assert(this.#relayedLocks !== null, "a claim has its fcntl locks");
    const scope = { epoch: this.#routes.map.epoch, shards: this.#routes.served };
    this.#parts.link.pass({ ...claim, scope, locks: claim.locks.filter((lock) => this.#relayOf(lock) === undefined) }, null);
  }

  /** Undefined for a lock that this node answers. */
  #relayOf({ ino }: LockMessage): LockRelay | undefined {
    const servers = this.#routes?.map.servers ?? [];
    return this.#relays[(servers[slotOfKey(ino) % servers.length] ?? 0) - 1];
  }

  #forward({ message, payload, head }: Held): void {
    if (message.type === "claim") return this.#passClaim(message);
    const relay = message.type === "request" && message.request.kind === "lock" ? this.#relayOf(message.request.lock) : undefined;
    if (relay !== undefined) return this.#relay([relay], head);
    // Each node gets `redone` directly too. But a later lock could pass that one, and be freed.
    if (message.type === "cancel" || message.type === "redone") this.#relay(this.#relays, head);
    this.#parts.link.pass(message, payload);
  }

  /** The next holder of a lock must see all that was written under it. */
  #relay(relays: readonly LockRelay[], head: Uint8Array): void {
    const copy = Buffer.from(head);
    this.#parts.link.inOrder(() => relays.forEach((relay) => relay.add(copy)));
  }

  /** What the mount gets instead of the message; null for nothing. */
  translate(message: ServerMessage): ServerMessage | null {
    if (message.type === "leased") return this.#leased(message);
    if (message.type === "routes") this.#follow(message);
    return message.type === "routes" || message.type === "summon" ? null : message;
  }

  #follow(routes: Routes): void {
    const { link, hello, generation, send } = this.#parts;
    const isMapOfMount = this.#isAtCoordinator || hello.epoch === routes.map.epoch;
    if (this.#routes !== null || !isMapOfMount) return link.end();
    this.#routes = routes;
    const relayTo = (server: number): LockRelay =>
      new LockRelay({ send: (batch) => send(server, { ...batch, clientId: hello.clientId, generation }), onFailed: () => link.end() });
    if (this.#isAtCoordinator) this.#relays = routes.map.others.map((_, at) => relayTo(at + 1));
    if (!hello.isReturning) this.#beginClaim(emptyClaim);
  }

  #leased({ leases, lostLocks }: Leased): Leased | null {
    if (this.#state !== "claiming") return { type: "leased", leases, lostLocks };
    const { locks } = this.#claim;
    this.#claim = emptyClaim;
    this.#state = "answered";
    // The tables are in the middle of the claim.
    queueMicrotask(() => this.#open());
    if (!this.#parts.hello.isReturning) return null;
    // From the coordinator, "all" means all fcntl locks. From another node it means none of them.
    this.#relayClaim(lostLocks === "all" ? [] : locks);
    const mustList = lostLocks === "all" && !this.#isAtCoordinator;
    return { type: "leased", leases, lostLocks: mustList ? [...new Set(locks.map(fileKey))].map(parseKey) : lostLocks };
  }

  #relayClaim(locks: readonly LockMessage[]): void {
    const byRelay = Map.groupBy(locks, (lock) => this.#relayOf(lock));
    for (const relay of this.#relays)
      for (const part of splitLists({ ...emptyClaim, locks: byRelay.get(relay) ?? [] })) relay.add(encodeClientMessage(part));
  }

  #open(): void {
    this.#state = "open";
    this.heldBytes = 0;
    for (const held of this.#held.splice(0)) this.#forward(held);
    this.#parts.link.onRoom();
  }

  /** After the end of the connection. Returns the payloads that it has held. */
  close(): Uint8Array[] {
    return this.#held.splice(0).flatMap(({ payload }) => payload ?? []);
  }
}
