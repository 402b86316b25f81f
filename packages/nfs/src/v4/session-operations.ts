/**
 * Clients and sessions of NFSv4.1 (RFC 8881, sections 2.4 and 2.10). Each call takes a slot of its
 * session with the next sequence number, so a repeated call never runs twice.
 */
import { recordBytesMax } from "../limits.ts";
import type { XdrReader } from "../rpc/xdr-format.ts";
import { refusal } from "../status.ts";
import { newSlot } from "./client-table.ts";
import type { Client, Session } from "./client-table.ts";
import type { Compound } from "./compound.ts";

export const keptReplyBytesMax = 8192;
export const ownerBytesMax = 1024;
const sessionsPerClient = 4;
/** Header padding, request, reply, kept reply, operations and slots. */
const channelMax = [0, recordBytesMax, recordBytesMax, keptReplyBytesMax, 32, 64];
const exchangeFlag = { withoutPnfs: 0x1_0000, update: 0x4000_0000, confirmed: 0x8000_0000 };

export function exchangeId({ args, reply, parts, call }: Compound): void {
  const { clients, serverName } = parts;
  const { address } = call.peer;
  const [verifier, key, flags] = [args.fixed(8), `nfs4 ${args.string(ownerBytesMax)}`, args.u32()];
  // Every kind of state protection needs Kerberos.
  if (args.u32() !== 0) throw refusal("INVAL");
  if (args.bool()) {
    // The domain, name and date of the client's software.
    args.bytes();
    args.bytes();
    args.skip(12);
  }
  if (!parts.root.allows(call.peer)) parts.shares.refuse(parts.shares.list, call.peer);
  const known = clients.withKey(key).find(({ creation }) => creation.reply !== null);
  const isSame = known?.verifier === verifier;
  if ((flags & exchangeFlag.update) !== 0 && !isSame) throw refusal(known === undefined ? "NOENT" : "NOT_SAME");
  if (known !== undefined && !isSame && known.address !== address && known.states.size > 0) {
    parts.logger.warn("two clients have the same name; give them different host names", { client: address, other: known.address });
    throw refusal("CLID_INUSE");
  }
  const client = isSame ? known : clients.add(key, verifier, address);
  reply.fixed(client.id).u32(client.creation.sequence + 1);
  reply.u32(exchangeFlag.withoutPnfs + (isSame ? exchangeFlag.confirmed : 0)).u32(0);
  reply.u64(0).string(serverName).string(serverName).u32(0);
}

function readClient({ args, parts }: Compound): Client {
  const client = parts.clients.clients.get(args.fixed(8));
  if (client === undefined) throw refusal("STALE_CLIENTID");
  return client;
}

function readSession({ args, parts }: Compound): Session {
  const session = parts.clients.sessions.get(args.fixed(16));
  if (session === undefined) throw refusal("BADSESSION");
  return session;
}

function readChannel(args: XdrReader): number[] {
  const limits = channelMax.map((max) => Math.min(max, args.u32()));
  args.words(1);
  return limits;
}

/** The gateway never calls a client, so the session has no back channel. */
export async function createSession(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const { clients } = compound.parts;
  const [client, number, , fore, back] = [readClient(compound), args.u32(), args.u32(), readChannel(args), readChannel(args)];
  const { creation } = client;
  if (number === creation.sequence && creation.reply !== null) return void reply.fixed(creation.reply);
  if (number !== (creation.sequence + 1) >>> 0) throw refusal("SEQ_MISORDERED");
  const [, , replyBytesMax = 0, , operationsMax = 0, slotCount = 0] = fore;
  if (replyBytesMax < 256 || slotCount === 0) throw refusal("TOOSMALL");
  for (const old of client.sessions) if (client.sessions.size >= sessionsPerClient) clients.removeSession(old);
  const session = { id: clients.newId(16), client, slots: Array.from({ length: slotCount }, newSlot), operationsMax, replyBytesMax };
  client.sessions.add(session);
  clients.sessions.set(session.id, session);
  const { mark } = reply;
  reply.fixed(session.id).u32(number).u32(0);
  for (const limit of [...fore, 0, ...back, 0]) reply.u32(limit);
  creation.sequence = number;
  creation.reply = reply.text(mark);
  // The client has restarted, so its earlier incarnation needs nothing any more.
  for (const earlier of clients.withKey(client.key)) if (earlier !== client) await clients.remove(earlier);
}

export function sequence(compound: Compound): void {
  const { args, reply } = compound;
  const [session, number, index, , mustKeepReply] = [readSession(compound), args.u32(), args.u32(), args.u32(), args.bool()];
  const slot = session.slots[index];
  if (slot === undefined) throw refusal("BADSLOT");
  if (compound.operationCount > session.operationsMax) throw refusal("TOO_MANY_OPS");
  if (slot.isBusy) throw refusal(number === slot.sequence ? "DELAY" : "SEQ_MISORDERED");
  if (number === slot.sequence) compound.repeated = slot.reply;
  else if (number === (slot.sequence + 1) >>> 0) compound.slot = Object.assign(slot, { sequence: number, isBusy: true, reply: null });
  else throw refusal("SEQ_MISORDERED");
  compound.session = session;
  compound.mustKeepReply = mustKeepReply;
  session.client.silentSeconds = 0;
  session.client.address = compound.call.peer.address;
  const highest = session.slots.length - 1;
  reply.fixed(session.id).u32(number).u32(index).u32(highest).u32(highest).u32(0);
}

export function bindConnection(compound: Compound): void {
  const { id } = readSession(compound);
  compound.args.skip(8);
  // The fore channel, without RDMA.
  compound.reply.fixed(id).u32(1).bool(false);
}

export function destroySession(compound: Compound): void {
  compound.parts.clients.removeSession(readSession(compound));
}

export async function destroyClient(compound: Compound): Promise<void> {
  const client = readClient(compound);
  if (client.sessions.size > 0) throw refusal("CLIENTID_BUSY");
  await compound.parts.clients.remove(client);
}

export async function reclaimComplete({ args, client, parts }: Compound): Promise<void> {
  const isForOneShare = args.bool();
  if (isForOneShare) return;
  if (client.hasReclaimed) throw refusal("COMPLETE_ALREADY");
  client.hasReclaimed = true;
  await parts.locks.grace.complete(client.key);
}
