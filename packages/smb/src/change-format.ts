/**
 * Events of the feed, as the gateway sends them to samba-vfs/cfs-samba-vfs.c:
 *
 *     | action 2 | filter 2 | path below the share | 0 |
 *
 * Numbers are little-endian. Sources: MS-FSCC 2.7.1 for actions, and MS-SMB2 2.2.35 for filters.
 */
export interface Change {
  readonly kind: string;
  readonly type: string;
  readonly path: string;
  readonly from: string;
}

const actions = { added: 1, removed: 2, modified: 3, oldName: 4, newName: 5 } as const;
const filters = { fileName: 0x1, directoryName: 0x2, attributes: 0x4, size: 0x8, lastWrite: 0x10, security: 0x100 } as const;
const headBytes = 4;
const pathBytesMax = 4_095;
const encoder = new TextEncoder();

type Notice = readonly [action: number, filter: number, path: string];

function parentOf(path: string): string {
  return path.slice(0, path.lastIndexOf("/"));
}

function noticesOf({ kind, type, path, from }: Change): readonly Notice[] {
  const name = type === "directory" ? filters.directoryName : filters.fileName;
  const content = filters.size | filters.lastWrite;
  if (kind === "created" || kind === "linked") return [[actions.added, name, path]];
  if (kind === "deleted") return [[actions.removed, name, path]];
  if (kind === "written") return [[actions.modified, content, path]];
  if (kind === "exchanged") return [from, path].map((one) => [actions.modified, name | content, one]);
  if (kind !== "renamed") return [[actions.modified, content | filters.attributes | filters.security, path]];
  const isMove = parentOf(from) !== parentOf(path);
  return [
    [isMove ? actions.removed : actions.oldName, name, from],
    [isMove ? actions.added : actions.newName, name, path],
  ];
}

/** Leaves out what is not below `directory`, and paths that smbd could not open. */
export function encodeChange(change: Change, directory: string): Uint8Array[] {
  const prefix = directory === "/" ? "/" : `${directory}/`;
  return noticesOf(change).flatMap(([action, filter, path]) => {
    const name = encoder.encode(path.slice(prefix.length));
    if (!path.startsWith(prefix) || name.length === 0 || name.length > pathBytesMax) return [];
    const bytes = new Uint8Array(headBytes + name.length + 1);
    new DataView(bytes.buffer).setUint32(0, action | (filter << 16), true);
    bytes.set(name, headBytes);
    return [bytes];
  });
}
