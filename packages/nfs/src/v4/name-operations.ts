/** The operations of NFSv4.1 on handles, names and attributes (RFC 8881, section 18). */
import type { Awaitable } from "@cfs/vfs";
import { listingBytesMax } from "../limits.ts";
import { XdrWriter } from "../rpc/xdr-format.ts";
import type { Listed } from "../shares/file-tree.ts";
import { readDevice, readKind } from "../shares/file-types.ts";
import { tagBytes } from "../shares/share.ts";
import type { Share } from "../shares/share.ts";
import { isDots, SharedFile } from "../shares/shared-file.ts";
import { refusal, statusOf } from "../status.ts";
import { attribute, bitmapOf, readable, readBitmap, readChange, statisticsAttributes, writeChangeInfo, writeValues } from "./attributes.ts";
import type { Surroundings } from "./attributes.ts";
import type { Compound, Node } from "./compound.ts";
import { PseudoDirectory } from "./pseudo-directory.ts";
import { hasXattrs } from "./xattr-operations.ts";

/**
 * NFSv4 reserves the cookies 1 and 2, but some file systems give them to entries. Clients see
 * those two with this number added.
 */
const cookieShift = 2n ** 63n - 4n;
/** The verifier and the two words that end a listing. */
const emptyListingBytes = 16;
const xattrAccessBits = 0x1c0;

function isReserved(cookie: bigint): boolean {
  return cookie === 1n || cookie === 2n;
}

function enter({ parts, call }: Compound, child: PseudoDirectory | Share, takesAnyFlavor = false): Awaitable<Node> {
  if (child instanceof PseudoDirectory) return child;
  return takesAnyFlavor ? parts.shares.showRoot(child, call) : parts.shares.openRoot(child, call);
}

/** SECINFO or SECINFO_NO_NAME comes next. Both drop the file, so any flavour may name it. */
function asksForFlavors({ args, parts }: Compound): boolean {
  return parts.shares.hasKerberos && args.rest.length >= 4 && [33, 52].includes(args.rest.readUInt32BE());
}

export async function putRoot(compound: Compound): Promise<void> {
  const { root } = compound.parts;
  // A share with the name "/" is the root.
  compound.moveTo(await enter(compound, root.children.get("") ?? root, asksForFlavors(compound)));
}

export async function putHandle(compound: Compound): Promise<void> {
  const { shares, root, clients } = compound.parts;
  const handle = compound.args.string(128);
  if (handle.length === tagBytes) {
    const directory = root.all().find(({ id }) => id === handle);
    if (directory === undefined) throw refusal("STALE");
    return compound.moveTo(directory);
  }
  const call = asksForFlavors(compound) ? shares.exempt(handle, compound.call, "anywhere") : compound.call;
  const located = shares.locate(handle, call);
  try {
    compound.moveTo(await shares.open(handle, call));
  } catch (reason) {
    if (statusOf(reason) !== "STALE" || clients.opensOf(located).length === 0) throw reason;
    compound.moveTo(located);
  }
}

export function getHandle(compound: Compound): void {
  compound.reply.string(compound.node().handle);
}

export function saveHandle(compound: Compound): void {
  compound.saved = { node: compound.node(), stateId: compound.current?.stateId ?? null };
}

export function restoreHandle(compound: Compound): void {
  compound.current = { node: compound.node(compound.saved), stateId: compound.saved?.stateId ?? null };
}

export async function lookup(compound: Compound): Promise<void> {
  const [directory, name] = [compound.node(), compound.readName()];
  if (directory.status.kind === "symlink") throw refusal("SYMLINK");
  if (directory instanceof SharedFile) return compound.moveTo(await directory.lookup(name));
  compound.moveTo(await enter(compound, directory.child(name)));
}

export async function lookupParent(compound: Compound): Promise<void> {
  const node = compound.node();
  if (node.status.kind === "symlink") throw refusal("SYMLINK");
  if (node instanceof SharedFile && node.id !== node.share.root) return compound.moveTo(await node.lookup(".."));
  const parent = compound.parts.root.all().find(({ children }) => [...children.values()].some((child) => child === (node.share ?? node)));
  if (parent === undefined || node.share?.path === "/") throw refusal("NOENT");
  compound.moveTo(parent);
}

export async function access(compound: Compound): Promise<void> {
  const node = compound.node();
  // LOOKUP and DELETE have a meaning only for directories, and EXECUTE only for other files.
  const wanted =
    compound.args.u32() & ((node.status.kind === "directory" ? 0x1f : 0x2d) | (compound.minorVersion > 1 ? xattrAccessBits : 0));
  compound.reply.u32(wanted).u32(node instanceof SharedFile ? await node.access(wanted) : wanted & 0x03);
}

async function surroundings(compound: Compound, numbers: readonly number[]): Promise<Surroundings> {
  const { share, id } = compound.node();
  const needsStatistics = share !== null && numbers.some((number) => statisticsAttributes.includes(number));
  return {
    minorVersion: compound.minorVersion,
    hasXattrs: numbers.includes(attribute.xattrSupport) && (await hasXattrs(compound.node())),
    layouts: compound.parts.layouts,
    leaseSeconds: compound.parts.clients.leaseSeconds,
    statistics: needsStatistics ? await share.tree.statistics(id) : null,
  };
}

export async function getAttributes(compound: Compound): Promise<void> {
  const [node, numbers] = [compound.node(), readable(readBitmap(compound.args), compound.minorVersion)];
  // The exact space costs a round trip to the server, which a WRITE should not wait for.
  if (node instanceof SharedFile && numbers.includes(attribute.spaceUsed) && numbers.includes(attribute.fileId)) await node.refresh(true);
  writeValues(compound.reply.words(bitmapOf(numbers)), numbers, node, await surroundings(compound, numbers));
}

export async function verify(compound: Compound, mustBeSame: boolean): Promise<void> {
  const [numbers, expected] = [readBitmap(compound.args), compound.args.string()];
  if (numbers.includes(attribute.readError)) throw refusal("INVAL");
  if (readable(numbers, compound.minorVersion).length < numbers.length) throw refusal("ATTRNOTSUPP");
  const actual = writeValues(new XdrWriter(), numbers, compound.node(), await surroundings(compound, numbers)).text(4);
  if ((actual === expected) !== mustBeSame) throw refusal(mustBeSame ? "NOT_SAME" : "SAME");
}

export async function readLink(compound: Compound): Promise<void> {
  if (compound.node().status.kind !== "symlink") throw refusal("WRONG_TYPE");
  compound.reply.string(await compound.shared().readLink());
}

export async function create(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const [directory, kind] = [compound.shared(), readKind(args)];
  if (kind === "file") throw refusal("BADTYPE");
  const target = kind === "symlink" ? new Uint8Array(args.bytes()) : null;
  const rdev = kind === "block" || kind === "character" ? readDevice(args) : 0;
  const [name, { change, numbers }] = [compound.readName(), readChange(compound.call)];
  compound.moveTo(await directory.make(name, { kind, target, rdev }, change));
  writeChangeInfo(reply, directory).words(bitmapOf(numbers));
}

export async function remove(compound: Compound): Promise<void> {
  const [directory, name] = [compound.shared(), compound.readName()];
  await directory.remove(name, (await directory.lookup(name)).status.kind === "directory");
  writeChangeInfo(compound.reply, directory);
}

export async function rename(compound: Compound): Promise<void> {
  const [source, target] = [compound.shared(compound.saved), compound.shared()];
  await source.rename(compound.readName(), target, compound.readName());
  writeChangeInfo(compound.reply, source);
  writeChangeInfo(compound.reply, target);
}

export async function link(compound: Compound): Promise<void> {
  await compound.shared().link(compound.shared(compound.saved), compound.readName());
  writeChangeInfo(compound.reply, compound.shared());
}

export async function readDirectory(compound: Compound): Promise<void> {
  const { args, reply } = compound;
  const [directory, sent] = [compound.node(), args.bigint()];
  if (isReserved(sent)) throw refusal("BAD_COOKIE");
  const cookie = isReserved(sent - cookieShift) ? sent - cookieShift : sent;
  args.skip(12);
  const bytesMax = Math.min(args.u32(), listingBytesMax);
  if (bytesMax < emptyListingBytes) throw refusal("TOOSMALL");
  const markMax = reply.mark + bytesMax - 8;
  const numbers = readable(readBitmap(args), compound.minorVersion);
  const around = await surroundings(compound, numbers);
  const idsOnly = numbers.filter((number) => number === attribute.fileId || number === attribute.mountedOn);
  const firstMark = reply.u64(0).mark;
  const add = (next: bigint, name: string, node: Node, known = numbers): boolean => {
    const { mark } = reply;
    reply.bool(true).bigint(isReserved(next) ? next + cookieShift : next);
    writeValues(reply.string(name).words(bitmapOf(known)), known, node, around);
    if (reply.mark <= markMax) return true;
    reply.rewind(mark);
    return false;
  };
  let isEnd = true;
  if (directory instanceof SharedFile) {
    // For an entry without a status the client gets only the inode number, and looks it up itself.
    isEnd = await directory.list(cookie, true, ({ name, number, cookie: next, found }: Listed) => {
      const node = new SharedFile(directory.share, found ?? { id: number, status: directory.status }, directory.caller);
      return isDots(name) || add(next, name, node, found === null ? idsOnly : numbers);
    });
  } else {
    // The cookies 0 to 2 are reserved.
    for (const [index, [name, child]] of [...directory.children].entries())
      if (index + 3 > cookie && child.allows(compound.call)) isEnd &&= add(BigInt(index + 3), name, await enter(compound, child, true));
  }
  if (!isEnd && reply.mark === firstMark) throw refusal("TOOSMALL");
  reply.bool(false).bool(isEnd);
}
