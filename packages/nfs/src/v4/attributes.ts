/**
 * The attributes of NFSv4 (RFC 8881, section 5). A bitmap names them, and their values follow in
 * the order of their numbers. Replies have owners as numbers in text, as usual with AUTH_SYS.
 */
import type { FileSystemStatistics, Time } from "@cfs/vfs";
import { fileBytesMax, linkCountMax, nameBytesMax, transferBytesMax } from "../limits.ts";
import type { Call } from "../rpc/dispatcher.ts";
import { XdrError, XdrReader } from "../rpc/xdr-format.ts";
import type { XdrWriter } from "../rpc/xdr-format.ts";
import type { FileStatus, StatusChange } from "../shares/file-tree.ts";
import { typeOf, writeDevice } from "../shares/file-types.ts";
import type { SharedFile } from "../shares/shared-file.ts";
import { refusal } from "../status.ts";
import type { Node } from "./compound.ts";
import { flexibleFiles } from "./layouts.ts";
import type { Layouts } from "./layouts.ts";
import { idOfOwner } from "./owner-names.ts";

export interface Surroundings {
  readonly minorVersion: number;
  /** Known only if the client has asked for it. */
  readonly hasXattrs: boolean;
  readonly layouts: Layouts | null;
  readonly leaseSeconds: number;
  readonly statistics: FileSystemStatistics | null;
}

type Encoder = (out: XdrWriter, node: Node, around: Surroundings) => unknown;

export const attribute = {
  size: 4,
  readError: 11,
  fileId: 20,
  mode: 33,
  owner: 36,
  group: 37,
  spaceUsed: 45,
  atime: 47,
  setAtime: 48,
  mtime: 53,
  setMtime: 54,
  mountedOn: 55,
  xattrSupport: 82,
} as const;
export const statisticsAttributes: readonly number[] = [21, 22, 23, 42, 43, 44];
/** Higher numbers belong to NFSv4.2. */
const lastOfMinor1 = 75;
const bitmapWordsMax = 256;

const word =
  (value: number): Encoder =>
  (out) =>
    out.u32(value);
const files =
  (key: "files" | "filesFree"): Encoder =>
  (out, _, { statistics }) =>
    out.u64(statistics?.[key] ?? 0);
const space =
  (key: "blocks" | "blocksFree" | "blocksAvailable"): Encoder =>
  (out, _, { statistics }) =>
    out.u64(statistics === null ? 0 : statistics[key] * statistics.blockSizeBytes);
const time =
  (key: "atime" | "ctime" | "mtime"): Encoder =>
  (out, { status }) =>
    out.u64(status[key].sec).u32(status[key].nsec);

const table: Readonly<Record<string, readonly [number, Encoder]>> = {
  supported_attrs: [
    0,
    (out, _, { minorVersion }) =>
      out.words(bitmapOf([...readable([...encoders.keys()], minorVersion), attribute.setAtime, attribute.setMtime])),
  ],
  type: [1, (out, { status }) => out.u32(typeOf(status.kind))],
  fh_expire_type: [2, word(0)],
  change: [3, (out, { status }) => writeChangeId(out, status)],
  size: [4, (out, { status }) => out.u64(status.sizeBytes)],
  link_support: [5, word(1)],
  symlink_support: [6, word(1)],
  named_attr: [7, word(0)],
  fsid: [8, (out, { share }) => (share === null ? out.u64(0) : out.fixed(share.tag)).u64(0)],
  unique_handles: [9, word(0)],
  lease_time: [10, (out, _, { leaseSeconds }) => out.u32(leaseSeconds)],
  rdattr_error: [11, word(0)],
  aclsupport: [13, word(0)],
  cansettime: [15, word(1)],
  case_insensitive: [16, word(0)],
  case_preserving: [17, word(1)],
  chown_restricted: [18, word(1)],
  filehandle: [19, (out, { handle }) => out.string(handle)],
  fileid: [20, (out, { id }) => out.fixed(id, 8)],
  files_avail: [21, files("filesFree")],
  files_free: [22, files("filesFree")],
  files_total: [23, files("files")],
  homogeneous: [26, word(1)],
  maxfilesize: [27, (out) => out.u64(fileBytesMax)],
  maxlink: [28, word(linkCountMax)],
  maxname: [29, word(nameBytesMax)],
  maxread: [30, (out) => out.u64(transferBytesMax)],
  maxwrite: [31, (out) => out.u64(transferBytesMax)],
  mode: [33, (out, { status }) => out.u32(status.mode)],
  no_trunc: [34, word(1)],
  numlinks: [35, (out, { status }) => out.u32(status.nlink)],
  owner: [36, (out, { status }) => out.string(String(status.uid))],
  owner_group: [37, (out, { status }) => out.string(String(status.gid))],
  rawdev: [41, (out, { status }) => writeDevice(out, status.rdev)],
  space_avail: [42, space("blocksAvailable")],
  space_free: [43, space("blocksFree")],
  space_total: [44, space("blocks")],
  space_used: [45, (out, { status }) => out.u64(status.allocatedBytes)],
  time_access: [47, time("atime")],
  time_delta: [51, (out) => out.u64(0).u32(1)],
  time_metadata: [52, time("ctime")],
  time_modify: [53, time("mtime")],
  mounted_on_fileid: [55, (out, { id, share }) => out.fixed(id === share?.root ? share.tag : id, 8)],
  fs_layout_types: [
    62,
    (out, { share }, { layouts }) => out.words(share !== null && layouts?.fingerprints.has(share) === true ? [flexibleFiles] : []),
  ],
  suppattr_exclcreat: [75, (out) => out.words(bitmapOf([attribute.size, attribute.mode, attribute.owner, attribute.group]))],
  clone_blksize: [77, word(4096)],
  xattr_support: [82, (out, _, { hasXattrs }) => out.bool(hasXattrs)],
};
const encoders: ReadonlyMap<number, Encoder> = new Map(Object.values(table));

export function bitmapOf(numbers: readonly number[]): number[] {
  const words: number[] = [];
  for (const number of numbers) {
    while (words.length <= number >> 5) words.push(0);
    words[number >> 5] = (words[number >> 5] ?? 0) | (1 << number);
  }
  return words;
}

export function readBitmap(args: XdrReader): number[] {
  const numbers: number[] = [];
  args.words(bitmapWordsMax).forEach((bits, index) => {
    for (let left = bits; left !== 0; left &= left - 1) numbers.push(32 * index + 31 - Math.clz32(left & -left));
  });
  return numbers;
}

/** Leaves out the attributes that the gateway does not have. */
export function readable(numbers: readonly number[], minorVersion: number): number[] {
  if (numbers.includes(attribute.setAtime) || numbers.includes(attribute.setMtime)) throw refusal("INVAL");
  return numbers.filter((number) => encoders.has(number) && (number <= lastOfMinor1 || minorVersion > 1));
}

/** Writes the values with their length. */
export function writeValues(out: XdrWriter, numbers: readonly number[], node: Node, around: Surroundings): XdrWriter {
  const { mark } = out.u32(0);
  for (const number of numbers) encoders.get(number)?.(out, node, around);
  return out.patch(mark - 4, out.mark - mark);
}

function writeChangeId(out: XdrWriter, { ctime }: FileStatus): XdrWriter {
  return out.u32(ctime.sec >>> 0).u32(ctime.nsec);
}

/** change_info4 */
export function writeChangeInfo(out: XdrWriter, { before, status }: SharedFile): XdrWriter {
  writeChangeId(out.bool(before !== null), before ?? status);
  return writeChangeId(out, status);
}

export function readChange({ args, principal }: Call): { readonly change: StatusChange; readonly numbers: number[] } {
  const numbers = readBitmap(args);
  const values = new XdrReader(args.bytes());
  const change: StatusChange = {};
  for (const number of numbers) {
    if (number === attribute.size) change.sizeBytes = values.u64();
    else if (number === attribute.mode) change.mode = values.u32() & 0o7777;
    else if (number === attribute.owner) change.uid = idOfOwner(values.string(), "user", principal);
    else if (number === attribute.group) change.gid = idOfOwner(values.string(), "group", principal);
    else if (number === attribute.setAtime) change.atime = readNewTime(values);
    else if (number === attribute.setMtime) change.mtime = readNewTime(values);
    else throw refusal(encoders.has(number) ? "INVAL" : "ATTRNOTSUPP");
  }
  if (values.rest.length > 0) throw new XdrError("there are more values than attributes");
  return { change, numbers };
}

function readNewTime(values: XdrReader): Time | "now" {
  if (!values.bool()) return "now";
  const [sec, nsec] = [values.i64(), values.u32()];
  if (nsec >= 1e9) throw refusal("INVAL");
  return { sec: Math.max(Number.MIN_SAFE_INTEGER, Math.min(sec, Number.MAX_SAFE_INTEGER)), nsec };
}
