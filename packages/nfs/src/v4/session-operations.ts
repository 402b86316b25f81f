/**
 * Clients and sessions of NFSv4.1 (RFC 8881, sections 2.4 and 2.10). Each call takes a slot of its
 * session with the next sequence number, so a repeated call never runs twice.
 */
import { CfsError } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { senderOf } from "../kerberos/flavors.ts";
import { recordBytesMax } from "../limits.ts";
import { authGss, authSys, readCredentials } from "../rpc/message-format.ts";
import { XdrError } from "../rpc/xdr-format.ts";
import type { XdrReader } from "../rpc/xdr-format.ts";
import { refusal } from "../status.ts";
import { keyPrefix, newSlot } from "./client-table.ts";
import type { Client, Session } from "./client-table.ts";
import type { Compound } from "./compound.ts";
import { mustOwn, readProtection, scopeOf, writeProtection } from "./state-protection.ts";

export const ownerBytesMax = 1024;
const sessionsPerClient = 4;
/** Header padding, request, reply, kept reply, operations and slots. */
const foreChannelMax = [0, recordBytesMax, recordBytesMax, 8192, 32, 64];
/** A server must not change the last two for the back channel. */
const backChannelMax = [...foreChannelMax.slice(0, 4), Infinity, Infinity];
/** `allowed` has all flags that a client of NFSv4.1 may send. */
const exchangeFlag = {
  fences: 4,
  withoutPnfs: 0x1_0000,
  withLayouts: 0x2_0000,
  update: 0x4000_0000,
  confirmed: 0x8000_0000,
  allowed: 0x4007_0103,
};
const sessionFlagsMax = 7;
const direction = { fore: 1, back: 2, foreOrBoth: 3, backOrBoth: 7 };
const recordMarkBytes = 4;
const sequenceReplyBytes = 36;

/** The cases are those of RFC 8881, section 18.35.4. */
export async function exchangeId({ args, reply, parts, call, minorVersion }: Compound): Promise<void> {
  const { clients, serverName } = parts;
  const { address } = call.peer;
  const [verifier, key, flags] = [args.fixed(8), keyPrefix + scopeOf(call) + args.string(ownerBytesMax), args.u32()];
  if ((flags & ~(exchangeFlag.allowed | (minorVersion > 1 ? exchangeFlag.fences : 0))) !== 0) throw refusal("INVAL");
  const protection = readProtection(call);
  if (args.bool()) {
    // The domain, name and date of the client's software.
    args.bytes();
    args.bytes();
    args.skip(12);
  }
  if (!parts.root.allows(call)) parts.shares.refuse(parts.shares.list, call.peer);
  const known = clients.withKey(key).find(({ creation }) => creation.reply !== null);
  if (known !== undefined) mustOwn({ call, parts }, known);
  const creatorUid = call.credentials?.uid ?? null;
  const isStranger = known !== undefined && known.creatorUid !== creatorUid;
  const isSame = known?.verifier === verifier && !isStranger;
  if ((flags & exchangeFlag.update) !== 0 && !isSame)
    throw refusal(known === undefined ? "NOENT" : known.verifier === verifier ? "PERM" : "NOT_SAME");
  if (known !== undefined && !isSame && (isStranger ? isInUse(known) : known.address !== address && known.states.size > 0)) {
    parts.logger.warn("two clients have the same name; give them different host names", { client: address, other: known.address });
    throw refusal("CLID_INUSE");
  }
  const client = isSame ? known : clients.add({ key, verifier, creatorUid, protection, address });
  if (isStranger) await clients.remove(known);
  reply.fixed(client.id).u32(client.creation.sequence + 1);
  reply.u32((parts.layouts === null ? exchangeFlag.withoutPnfs : exchangeFlag.withLayouts) + (isSame ? exchangeFlag.confirmed : 0));
  writeProtection(reply, client);
  reply.u64(0).string(serverName).string(serverName).u32(0);
}

function isInUse({ sessions, states }: Client): boolean {
  return sessions.size > 0 || states.size > 0;
}

function readClient({ args, parts, call }: Compound): Client {
  const client = parts.clients.clients.get(args.fixed(8));
  if (client === undefined) throw refusal("STALE_CLIENTID");
  mustOwn({ call, parts }, client);
  return client;
}

function readSession({ args, parts }: Compound): Session {
  const session = parts.clients.sessions.get(args.fixed(16));
  if (session === undefined) throw refusal("BADSESSION");
  return session;
}

function readOwnSession(compound: Compound): Session {
  const session = readSession(compound);
  mustOwn(compound, session.client);
  return session;
}

/** `messageBytesMin` leaves room for the headers and a first operation. */
function readChannel(args: XdrReader, maxima: readonly number[], messageBytesMin: number): number[] {
  const limits = maxima.map((max) => Math.min(max, args.u32()));
  args.words(1);
  const [, requestBytes = 0, replyBytes = 0] = limits;
  if (Math.min(requestBytes, replyBytes) < messageBytesMin) throw refusal("TOOSMALL");
  return limits;
}

/**
 * Reads how to call the client. The gateway never does that, so it keeps nothing. Returns whether
 * the client has named a context of Kerberos for such calls.
 */
function readCallback(args: XdrReader): boolean {
  let namesContext = false;
  args.u32();
  for (let left = args.upTo(16); left > 0; left--) {
    const flavor = args.u32();
    if (flavor === authSys) readCredentials(args);
    else if (flavor === authGss) {
      // The service, and the handles of both ends.
      args.u32();
      args.bytes();
      args.bytes();
      namesContext = true;
    } else if (flavor !== 0) throw new XdrError(`${flavor} is no security flavor`);
  }
  return namesContext;
}

/** Here the context is the whole request, and the gateway has none (RFC 8881, section 18.33.3). */
export function controlBackChannel({ args }: Compound): void {
  if (readCallback(args)) throw refusal("NOENT");
}

export async function createSession(compound: Compound): Promise<void> {
  const { args, reply, call } = compound;
  const { clients } = compound.parts;
  const [client, number, flags] = [readClient(compound), args.u32(), args.u32()];
  const [fore, back] = [readChannel(args, foreChannelMax, 256), readChannel(args, backChannelMax, 64)];
  readCallback(args);
  if (flags > sessionFlagsMax) throw refusal("INVAL");
  const { creation } = client;
  if (number === creation.sequence && creation.reply !== null) return void reply.fixed(creation.reply);
  if (number !== (creation.sequence + 1) >>> 0) throw refusal("SEQ_MISORDERED");
  // Only the confirmation is bound to the creator (RFC 8881, section 18.36.4).
  if (creation.reply === null && client.creatorUid !== (call.credentials?.uid ?? null)) throw refusal("CLID_INUSE");
  const [, requestBytesMax = 0, replyBytesMax = 0, keptReplyBytesMax = 0, operationsMax = 0, slotCount = 0] = fore;
  if (operationsMax === 0 || slotCount === 0) throw refusal("TOOSMALL");
  if (client.sessions.size >= sessionsPerClient) throw refusal("NOSPC");
  const slots = Array.from({ length: slotCount }, newSlot);
  const session = { id: clients.newId(16), client, slots, operationsMax, requestBytesMax, replyBytesMax, keptReplyBytesMax };
  client.sessions.add(session);
  clients.sessions.set(session.id, session);
  const { mark } = reply;
  reply.fixed(session.id).u32(number).u32(0);
  for (const limit of [...fore, 0, ...back, 0]) reply.u32(limit);
  creation.sequence = number;
  creation.reply = reply.text(mark);
  compound.parts.locks.grace.admitReclaim(client.key);
  // The client has restarted, so its earlier incarnation needs nothing any more.
  for (const earlier of clients.withKey(client.key)) if (earlier !== client) await clients.remove(earlier);
}

/** `lengthBytes` is that of the writer, which begins with the record mark. */
export function checkReplySize(session: Session, mustKeepReply: boolean, lengthBytes: number): void {
  if (lengthBytes - recordMarkBytes > session.replyBytesMax) throw refusal("REP_TOO_BIG");
  if (mustKeepReply && lengthBytes - recordMarkBytes > session.keptReplyBytesMax) throw refusal("REP_TOO_BIG_TO_CACHE");
}

/** A SEQUENCE that fails must leave its slot as it was. */
export function sequence(compound: Compound): void {
  const { args, reply } = compound;
  const [session, number, index, , mustKeepReply] = [readSession(compound), args.u32(), args.u32(), args.u32(), args.bool()];
  if (session.client.protection?.connections?.has(compound.call.peer) === false) throw refusal("CONN_NOT_BOUND_TO_SESSION");
  const slot = session.slots[index];
  if (slot === undefined) throw refusal("BADSLOT");
  if (compound.operationCount > session.operationsMax) throw refusal("TOO_MANY_OPS");
  if (args.lengthBytes > session.requestBytesMax) throw refusal("REQ_TOO_BIG");
  checkReplySize(session, mustKeepReply, reply.lengthBytes + sequenceReplyBytes);
  if (slot.isBusy) throw refusal(number === slot.sequence ? "DELAY" : "SEQ_MISORDERED");
  const sender = senderOf(compound.call.principal);
  if (number === slot.sequence && slot.reply !== null && slot.sender !== sender) throw refusal("SEQ_FALSE_RETRY");
  if (number === slot.sequence) compound.repeated = slot.reply;
  else if (number === (slot.sequence + 1) >>> 0)
    compound.slot = Object.assign(slot, { sequence: number, isBusy: true, reply: null, sender });
  else throw refusal("SEQ_MISORDERED");
  compound.session = session;
  compound.mustKeepReply = mustKeepReply;
  session.client.silentSeconds = 0;
  session.client.address = compound.call.peer.address;
  const highest = session.slots.length - 1;
  reply.fixed(session.id).u32(number).u32(index).u32(highest).u32(highest).u32(0);
}

export function bindConnection(compound: Compound): void {
  if (compound.operationCount > 1) throw refusal("NOT_ONLY_OP");
  const [{ id }, wanted] = [readOwnSession(compound), compound.args.u32(), compound.args.bool()];
  if (!Object.values(direction).includes(wanted)) throw refusal("INVAL");
  const isBack = wanted === direction.back || wanted === direction.backOrBoth;
  // The last word declines RDMA.
  compound.reply
    .fixed(id)
    .u32(isBack ? direction.back : direction.fore)
    .bool(false);
}

export function destroySession(compound: Compound): void {
  compound.parts.clients.removeSession(readOwnSession(compound));
}

export async function destroyClient(compound: Compound): Promise<void> {
  const client = readClient(compound);
  if (isInUse(client)) throw refusal("CLIENTID_BUSY");
  await compound.parts.clients.remove(client);
}

export async function reclaimComplete({ args, client, parts }: Compound): Promise<void> {
  const isForOneShare = args.bool();
  if (isForOneShare) return;
  if (client.hasReclaimed) throw refusal("COMPLETE_ALREADY");
  client.hasReclaimed = true;
  // A record that stays only makes the next grace period longer.
  await parts.locks.grace.complete(client.key).catch((reason: unknown) => warnOfRecords(parts.logger, reason));
}

export function warnOfRecords(logger: Logger, reason: unknown): void {
  if (!(reason instanceof CfsError)) throw reason;
  logger.warn("the gateway cannot record its clients; check the disk of its state directory, or the cluster of its service", {
    reason: reason.text,
  });
}
