/**
 * pNFS with flexible file layouts (RFC 8881, section 12, and RFC 8435). A layout lets a client read
 * a whole file from one gateway by NFSv3, and ends when the client closes the file.
 *
 * Invariant: a layout grants nothing. It repeats ids that its caller has sent, and the other
 * gateway checks each READ as any other. So there is nothing to fence.
 */
import { isIPv6 } from "node:net";
import { transferBytesMax } from "../limits.ts";
import { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import { mayRead } from "../shares/file-tree.ts";
import { SharedFile } from "../shares/shared-file.ts";
import { refusal, statusNumbers, statusOf } from "../status.ts";
import type { Status } from "../status.ts";
import type { LayoutState } from "./client-table.ts";
import { zeros } from "./compound.ts";
import type { Compound } from "./compound.ts";
import { toTheEnd, writing } from "./file-operations.ts";
import { deviceIdBytes, flexibleFiles } from "./layouts.ts";
import type { Layouts } from "./layouts.ts";

const ioMode = { read: 1, write: 2, any: 3 };
const returned = { file: 1, share: 2, all: 3 };
/** A smaller file takes one or two calls, and the other gateway must first get a lease on it. */
const fileBytesMin = 256 << 10;
const changeAndDelete = 6;
const errorsMax = 1024;

function layoutsOf({ parts }: Compound, type: number = flexibleFiles): Layouts {
  if (parts.layouts === null) throw refusal("NOTSUPP");
  if (type !== flexibleFiles) throw refusal("UNKNOWN_LAYOUTTYPE");
  return parts.layouts;
}

/** A layout carries one user and one group. Null if the caller needs more to read the file. */
async function readerOf({ call }: Compound, file: SharedFile): Promise<{ readonly uid: number; readonly gid: number } | null> {
  // A caller with Kerberos must not be led to read without it.
  if (call.credentials === null || call.principal !== null) return null;
  const { uid, gid, groups } = call.credentials;
  const reader = { uid, gid: groups.includes(file.status.gid) ? file.status.gid : gid, groups: [] };
  try {
    await new SharedFile(file.share, file, file.share.callerOf(reader, call)).mustAllowData(mayRead);
    return reader;
  } catch (reason) {
    if (statusOf(reason) === "ACCES") return null;
    throw reason;
  }
}

export async function get(compound: Compound): Promise<void> {
  const { args, reply, client, call } = compound;
  const { clients } = compound.parts;
  const [, layouts, mode] = [args.bool(), layoutsOf(compound, args.u32()), args.u32()];
  const [offset, length, lengthMin] = [args.bigint(), args.bigint(), args.bigint()];
  const [state, bytesMax, file] = [compound.readState(), args.u32(), compound.regularFile()];
  if (mode !== ioMode.read && mode !== ioMode.write) throw refusal("BADIOMODE");
  if (length < lengthMin || [length, lengthMin].some((one) => one !== toTheEnd && offset + one > toTheEnd)) throw refusal("INVAL");
  if (state === null) throw refusal("BAD_STATEID");
  // Readers elsewhere would take the lease from a writer here, again and again.
  const isWritten = mode === ioMode.write || clients.opensOf(file).some(({ access }) => (access & writing) !== 0);
  const reader = isWritten || file.status.sizeBytes < fileBytesMin ? null : await readerOf(compound, file);
  if (!client.states.has(state.other)) throw refusal("BAD_STATEID");
  const device = reader && layouts.choose(file.share, call.peer);
  if (reader === null || device === null) throw refusal("LAYOUTUNAVAILABLE");
  // No stripes, one mirror, one server, its efficiency, no state id, and one handle.
  const body = new XdrWriter().u64(0).u32(1).u32(1).fixed(device).u32(1).u32(0).fixed(zeros).u32(1).string(file.handle);
  // Without flags a client may read from this gateway instead. It need not send statistics.
  body.string(String(reader.uid)).string(String(reader.gid)).u32(0).u32(0);
  const list = new XdrWriter().u32(1).u64(0).bigint(toTheEnd).u32(ioMode.read).u32(flexibleFiles).string(body.text());
  if (list.lengthBytes > bytesMax) throw refusal("TOOSMALL");
  const layout =
    clients.layoutOf(client, file) ??
    clients.addState<LayoutState>(client, { kind: "layout", sequence: 0, other: clients.newId(12), owner: state.owner });
  const endsAtClose = true;
  reply.bool(endsAtClose);
  compound.writeChanged(layout);
  reply.fixed(list.text());
}

export function describeDevice(compound: Compound): Status {
  const { args, reply, call } = compound;
  const [id, layouts, bytesMax, [notices = 0]] = [args.fixed(deviceIdBytes), layoutsOf(compound, args.u32()), args.u32(), args.words(8)];
  const place = layouts.locate(id, call.peer);
  if (place === null) return "NOENT";
  const { address, port } = place;
  const body = new XdrWriter().u32(1).string(isIPv6(address) ? "tcp6" : "tcp");
  body.string(`${address}.${port >> 8}.${port & 0xff}`);
  // One version: 3.0, loosely coupled.
  body.u32(1).u32(3).u32(0).u32(transferBytesMax).u32(transferBytesMax).bool(false);
  const neededBytes = 8 + body.lengthBytes;
  if (bytesMax > 0 && bytesMax < neededBytes) {
    reply.u32(neededBytes);
    return "TOOSMALL";
  }
  reply.u32(flexibleFiles).string(bytesMax === 0 ? "" : body.text());
  // Without this promise Linux connects anew for each file. No notice is ever due: the address of
  // an id never changes, and no layout names an id that has gone.
  reply.words([notices & changeAndDelete]);
  return "OK";
}

/** A range, a state id and a list of device_error4. LAYOUTERROR and ff_ioerr4 both have this. */
export function reportErrors(compound: Compound, args: XdrReader = compound.args): void {
  const layouts = layoutsOf(compound);
  args.skip(32);
  for (let left = args.upTo(errorsMax); left > 0; left--) {
    const [id, status] = [args.fixed(deviceIdBytes), args.u32(), args.u32()];
    // A deleted file is no fault of a gateway, and it gets no further layout.
    if (status !== statusNumbers.STALE) layouts.failed(id, compound.call.peer, status);
  }
}

export function giveBack(compound: Compound): void {
  const { args, reply, client, parts } = compound;
  const [isReclaim, , mode, what] = [args.bool(), layoutsOf(compound, args.u32()), args.u32(), args.u32()];
  if (!Object.values(ioMode).includes(mode)) throw refusal("BADIOMODE");
  if (!Object.values(returned).includes(what)) throw refusal("INVAL");
  if (isReclaim) throw refusal("NO_GRACE");
  if (what !== returned.file) {
    const share = what === returned.share ? compound.node().share : undefined;
    for (const layout of client.layouts.values())
      if (mode !== ioMode.write && (share === undefined || share === layout.owner.share)) parts.clients.forget(client, layout);
    return void reply.bool(false);
  }
  const [offset, length, state, body] = [args.bigint(), args.bigint(), compound.readState(), new XdrReader(args.bytes())];
  if (state?.kind !== "layout") throw refusal("BAD_STATEID");
  for (let left = body.lengthBytes === 0 ? 0 : body.upTo(errorsMax); left > 0; left--) reportErrors(compound, body);
  const isAll = mode !== ioMode.write && offset === 0n && length === toTheEnd;
  reply.bool(!isAll);
  if (isAll) parts.clients.forget(client, state);
  else compound.writeChanged(state);
}

/** No layout allows writing. */
export function commit(compound: Compound): Status {
  layoutsOf(compound);
  return "BADLAYOUT";
}
