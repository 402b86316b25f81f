/**
 * The operations of NFSv4.1 on open files, their data and their locks (RFC 8881, sections 9 and
 * 18). OPEN checks the permissions, and its state id stands for them afterwards, for the same user.
 */
import { lockEndMax } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { lockOf, wholeFile } from "../locks/lock-registry.ts";
import type { Conflict, LockOwner } from "../locks/lock-registry.ts";
import type { XdrReader } from "../rpc/xdr-format.ts";
import { createFile, readVerifier } from "../shares/create-file.ts";
import type { Creation } from "../shares/create-file.ts";
import { mayRead, mayWrite } from "../shares/file-tree.ts";
import type { ByteLock } from "../shares/file-tree.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { refusal, statusNumbers, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import { attribute, bitmapOf, readChange, writeChangeInfo } from "./attributes.ts";
import type { LockState, OpenState, State } from "./client-table.ts";
import { zeros } from "./compound.ts";
import type { Compound } from "./compound.ts";
import { lookup } from "./name-operations.ts";
import { ownerBytesMax, warnOfRecords } from "./session-operations.ts";

export const reading = 1;
export const writing = 2;
const claims = { name: 0, previous: 1, handle: 4 };
/**
 * The answer to each wish for a delegation: none, read, write, any, no delegation, and cancel. 3 is
 * NONE_EXT, and its reasons are NOT_SUPP_FTYPE, NOT_WANTED and CANCELLED.
 */
const noDelegation = [[0], [3, 3], [3, 3], [3, 3], [3, 0], [3, 7]];
const hasPosixLocks = 4;
export const toTheEnd = 0xffff_ffff_ffff_ffffn;

function readOwnerName(args: XdrReader): string {
  args.skip(8);
  return args.string(ownerBytesMax);
}

function ownerOf(compound: Compound, name: string): LockOwner {
  const { share, id } = compound.regularFile();
  return { share, id, client: compound.client.key, name };
}

function readCreation({ args, call }: Compound): Creation & { readonly numbers: number[] } {
  const how = (["unchecked", "guarded", "exclusive", "exclusive with attributes"] as const)[args.upTo(3)];
  const verifier = how === "unchecked" || how === "guarded" ? null : readVerifier(args);
  const { change, numbers } = how === "exclusive" ? { change: {}, numbers: [] } : readChange(call);
  // The client sets the attributes again that have stored the verifier.
  return {
    isGuarded: how === "guarded",
    verifier,
    change,
    numbers: verifier === null ? numbers : [...numbers, attribute.atime, attribute.mtime],
  };
}

/** RFC 8881, sections 8.4.2.1 and 18.51.3. */
function checkGrace({ client, parts }: Compound, isReclaim: boolean): void {
  if (isReclaim && (client.hasReclaimed || !parts.locks.grace.admitReclaim(client.key))) throw refusal("NO_GRACE");
  if (!isReclaim && (!client.hasReclaimed || parts.clients.awaitsOpens)) throw refusal("GRACE");
}

/**
 * A full disk must not keep clients from their files. Without its record, a client opens them again
 * after a restart. Only a share reservation would be lost by that.
 */
async function recordClient({ client, parts }: Compound, deny: number): Promise<void> {
  try {
    await parts.locks.grace.remember(client.key);
  } catch (reason) {
    warnOfRecords(parts.logger, reason);
    if (deny !== 0) throw reason;
  }
}

export async function open(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const [, wanted, deny, ownerName] = [args.u32(), args.u32(), args.u32(), readOwnerName(args)];
  const [access, delegation] = [wanted & 0xff, noDelegation[(wanted >> 8) & 0xff]];
  const creation = args.bool() ? readCreation(compound) : null;
  const claim = args.u32();
  if (access < 1 || access > 3 || deny > 3 || (creation !== null && claim !== claims.name)) throw refusal("INVAL");
  if (delegation === undefined) throw refusal("INVAL");
  const isReclaim = claim === claims.previous;
  checkGrace(compound, isReclaim);
  await recordClient(compound, deny);
  const start = compound.current;
  let isNew = false;
  if (creation !== null) {
    const created = await createFile(compound.shared(), compound.readName(), creation);
    compound.moveTo(created.file);
    isNew = created.isNew;
  } else if (claim === claims.name) await lookup(compound);
  else if (isReclaim) args.u32();
  else if (claim !== claims.handle) throw refusal("NOTSUPP");
  // After this error, Linux looks a special file up and opens it by itself.
  if (!["file", "directory"].includes(compound.node().status.kind)) throw refusal("SYMLINK");
  const file = compound.regularFile();
  const truncates = !isNew && creation?.change.sizeBytes === 0;
  if (!isNew && (access & reading) !== 0) await file.mustAllowData(mayRead, isReclaim);
  if (!isNew && ((access & writing) !== 0 || truncates)) await file.mustAllowData(mayWrite, isReclaim);
  const owner = ownerOf(compound, ownerName);
  if (truncates) {
    ownOpen(compound, owner, access | writing, deny, isReclaim);
    await file.change({ sizeBytes: 0 }, true);
  }
  const { clients } = compound.parts;
  const state =
    ownOpen(compound, owner, access, deny, isReclaim) ??
    clients.addState<OpenState>(compound.client, {
      kind: "open",
      sequence: 0,
      other: clients.newId(12),
      owner,
      locks: new Set(),
      access,
      deny,
      readerUid: null,
      writerUid: null,
    });
  state.access |= access;
  state.deny |= deny;
  if ((access & reading) !== 0) state.readerUid ??= file.caller.uid;
  if ((access & writing) !== 0) state.writerUid ??= file.caller.uid;
  compound.writeChanged(state);
  const directory = compound.shared(start);
  // Linux takes equal values as the sign that the file existed, and then checks its mode.
  if (isNew && directory.before === null) reply.bool(false).u64(0).u32(directory.status.ctime.sec).u32(directory.status.ctime.nsec);
  else writeChangeInfo(reply, directory);
  reply.u32(hasPosixLocks).words(bitmapOf(isNew ? (creation?.numbers ?? []) : truncates ? [attribute.size] : []));
  for (const word of delegation) reply.u32(word);
}

/** The state that the owner has already. Throws if any state is in the way, also that one. */
function ownOpen({ parts }: Compound, owner: LockOwner, access: number, deny: number, isReclaim: boolean): OpenState | undefined {
  const opens = parts.clients.opensOf(owner);
  const own = opens.find((other) => other.owner.client === owner.client && other.owner.name === owner.name);
  // A client may repeat a reclaim, or reclaim a state in parts.
  if (opens.some((other) => !(isReclaim && other === own) && ((other.deny & access) | (other.access & deny)) !== 0))
    throw refusal(isReclaim ? "RECLAIM_CONFLICT" : "SHARE_DENIED");
  return own;
}

function readOpenState(compound: Compound): OpenState {
  const state = compound.readState();
  if (state?.kind !== "open") throw refusal("BAD_STATEID");
  return state;
}

function readLockState(compound: Compound): LockState {
  const state = compound.readState();
  if (state?.kind !== "lock") throw refusal("BAD_STATEID");
  return state;
}

export function downgrade(compound: Compound): void {
  const { args } = compound;
  const [state, , access, deny] = [readOpenState(compound), args.u32(), args.u32() & 0xff, args.u32()];
  if (access === 0 || ((access & ~state.access) | (deny & ~state.deny)) !== 0) throw refusal("INVAL");
  compound.writeChanged(Object.assign(state, { access, deny }));
}

export async function close(compound: Compound): Promise<void> {
  compound.args.u32();
  await compound.parts.clients.close(compound.client, readOpenState(compound));
  compound.reply.u32(0xffff_ffff).fixed(zeros);
}

export function mustAllow(
  compound: Compound,
  state: State | null,
  access: number,
  trustsOwner = true,
  file: SharedFile = compound.regularFile(),
): Awaitable<void> {
  if (state?.kind === "layout") throw refusal("BAD_STATEID");
  if (access === writing) compound.parts.locks.mustAllowChange(file);
  const opened = state?.kind === "lock" ? state.open : state;
  const mask = access === writing ? mayWrite : mayRead;
  if (opened !== null && (opened.access & access) !== 0) {
    // Linux sends the opener's credentials also for a descriptor that another user has inherited.
    const isOpener = file.caller.uid === (access === writing ? opened.writerUid : opened.readerUid);
    return isOpener ? undefined : file.mustAllowData(mask, trustsOwner);
  }
  // A share reservation that is not reclaimed yet may forbid this.
  if (opened === null && compound.parts.clients.awaitsOpens) throw refusal("GRACE");
  // A client reads a page before it writes a part of it, also if it has opened only for writing.
  if (opened !== null && access === writing) throw refusal("OPENMODE");
  if (compound.parts.clients.opensOf(file).some((other) => other !== opened && (other.deny & access) !== 0)) throw refusal("LOCKED");
  return file.mustAllowData(mask, trustsOwner);
}

export async function read(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  await mustAllow(compound, compound.readState(), reading);
  const { data, isEnd } = await compound.regularFile().read(args.u64(), args.u32());
  reply.bool(isEnd).attach(data);
}

export async function write(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  await mustAllow(compound, compound.readState(), writing);
  const [offsetBytes, isStable, data] = [args.u64(), args.upTo(2) !== 0, args.bytes()];
  const { count, verifier } = await compound.regularFile().write(offsetBytes, data, isStable);
  reply
    .u32(count)
    .u32(isStable ? 2 : 0)
    .fixed(verifier);
}

export async function commit(compound: Compound): Promise<void> {
  compound.args.skip(12);
  compound.reply.fixed(await compound.regularFile().commit());
}

export async function setAttributes(compound: Compound): Promise<void> {
  const [state, { change, numbers }] = [compound.readState(), readChange(compound.call)];
  if (change.sizeBytes !== undefined) await mustAllow(compound, state, writing, false);
  await compound.shared().change(change, change.sizeBytes !== undefined);
  compound.reply.words(bitmapOf(numbers));
}

/** The types are read, write, and the same two for a client that will ask again. */
function readIsWrite(args: XdrReader): boolean {
  return args.upTo(4) % 2 === 0;
}

function readRange(args: XdrReader, isWrite: boolean): ByteLock {
  const [offset, length] = [args.bigint(), args.bigint()];
  if (length === 0n || (length !== toTheEnd && offset + length > toTheEnd)) throw refusal("INVAL");
  return lockOf(isWrite, offset, length);
}

function denied({ reply, parts }: Compound, { type, begin, end, owner }: Conflict): Status {
  reply.bigint(begin).bigint(end === lockEndMax ? toTheEnd : end - begin + 1n);
  reply.u32(type === "write" ? 2 : 1);
  const client = owner && parts.clients.withKey(owner.client).find(({ creation }) => creation.reply !== null);
  if (owner === undefined || client === undefined) reply.u64(0).string("");
  else reply.fixed(client.id).string(owner.name);
  return "DENIED";
}

function readLocker(compound: Compound): LockState {
  const { args, client, parts } = compound;
  if (!args.bool()) {
    const state = readLockState(compound);
    args.u32();
    return state;
  }
  const [, opened, , owner] = [args.u32(), readOpenState(compound), args.u32(), ownerOf(compound, readOwnerName(args))];
  const known = [...opened.locks.values()].find((state) => state.owner.name === owner.name);
  return known ?? parts.clients.addState(client, { kind: "lock", sequence: 0, other: parts.clients.newId(12), owner, open: opened });
}

export async function lock(compound: Compound): Promise<Status> {
  const { args, client, parts } = compound;
  const [isWrite, isReclaim] = [readIsWrite(args), args.bool()];
  const [range, state] = [readRange(args, isWrite), readLocker(compound)];
  try {
    if ((state.open.access & (isWrite ? writing : reading)) === 0) throw refusal("OPENMODE");
    checkGrace(compound, isReclaim);
    const held = await parts.locks.lock(state.owner, range, isReclaim);
    if (held !== null) return isReclaim ? "RECLAIM_CONFLICT" : denied(compound, held);
    if (!client.states.has(state.other)) {
      await parts.locks.unlock(state.owner, range);
      return "BAD_STATEID";
    }
    compound.writeChanged(state);
    return "OK";
  } finally {
    // The client has never seen this id, so it would never free it.
    if (state.sequence === 0) parts.clients.forget(client, state);
  }
}

export async function testLock(compound: Compound): Promise<Status> {
  const { args } = compound;
  const range = readRange(args, readIsWrite(args));
  const held = await compound.parts.locks.test(ownerOf(compound, readOwnerName(args)), range);
  return held === null ? "OK" : denied(compound, held);
}

export async function unlock(compound: Compound): Promise<void> {
  compound.args.skip(8);
  const state = readLockState(compound);
  await compound.parts.locks.unlock(state.owner, readRange(compound.args, false));
  compound.writeChanged(state);
}

/** With this a client also confirms that it has lost the locks (RFC 8881, section 8.5). */
export async function freeState(compound: Compound): Promise<void> {
  const { client, parts } = compound;
  const id = compound.readStateId();
  const known = client.states.get(id.other);
  const isLost = known?.kind === "lock" && parts.locks.isLost(known.owner);
  const state = isLost ? known : compound.stateOf(id);
  if (state.kind !== "lock" || (!isLost && parts.locks.rangesOf(state.owner).length > 0)) throw refusal("LOCKS_HELD");
  parts.clients.forget(client, state);
  if (isLost) await parts.locks.unlock(state.owner, wholeFile);
}

export function testStates(compound: Compound): void {
  const statuses = Array.from({ length: compound.args.upTo(1024) }, () => {
    try {
      compound.stateOf(compound.readStateId());
      return statusNumbers.OK;
    } catch (reason) {
      return statusNumbers[statusOf(reason)];
    }
  });
  compound.reply.words(statuses);
}
