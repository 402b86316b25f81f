/** Reads a tree as a program on a mount does, and compares it with the model. */
import { constants } from "node:fs";
import { rootInode, unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { Amount } from "@cfs/namespace";
import { namesIn } from "@cfs/vfs";
import type { Attributes, Vfs } from "@cfs/vfs";
import { superuser } from "../mount/mount-user.ts";
import { isWithin } from "./model-tree.ts";
import type { Content, ModelTree } from "./model-tree.ts";

export interface SeenNode extends Content {
  readonly ino: InodeNumber;
  readonly allocatedBytes: number;
  readonly isLocked: boolean;
}

export type SeenTree = ReadonlyMap<string, SeenNode>;

export const tagName = "user.tag";
const immutableFlag = 1;
const readBytes = 1 << 20;

/** Uploads and old versions of the S3 gateway. They count in quotas, but the model lacks them. */
export function isGatewayPath(path: string): boolean {
  return path.split("/").includes(".cfs-s3");
}

async function bytesOf(vfs: Vfs, { ino, kind, sizeBytes }: Attributes): Promise<Buffer> {
  if (kind === "symlink") return Buffer.from(await vfs.readSymlink(ino));
  if (kind !== "file" || sizeBytes === 0) return Buffer.alloc(0);
  const { handle } = await vfs.open(ino, constants.O_NOATIME, superuser);
  const pieces: Buffer[] = [];
  for (let at = 0; at < sizeBytes; at += readBytes) {
    const read = await vfs.read(handle, at, readBytes);
    pieces.push(Buffer.concat(read.parts));
    read.release();
  }
  await vfs.release(handle);
  return Buffer.concat(pieces);
}

async function tagOf(vfs: Vfs, ino: InodeNumber): Promise<string> {
  const tag = await unless(["NO_DATA"], () => vfs.getXattr(ino, tagName));
  return tag === null ? "" : Buffer.from(tag).toString();
}

/** The result has the paths that it would have at `shownAs`. */
export async function readTree(vfs: Vfs, path: string, shownAs: string = path): Promise<SeenTree> {
  const seen: [string, SeenNode][] = [];
  const held: InodeNumber[] = [];
  const enter = async (parent: InodeNumber, name: string): Promise<InodeNumber> => {
    const { ino } = (await vfs.lookup(parent, name as Name, superuser)).attributes;
    held.push(ino);
    return ino;
  };
  const visit = async (ino: InodeNumber, at: string): Promise<void> => {
    const { attributes } = await vfs.getAttributes(ino, true);
    const { kind, mode, allocatedBytes, flags } = attributes;
    const content = { kind, mode, bytes: await bytesOf(vfs, attributes), tag: await tagOf(vfs, ino) };
    seen.push([at, { ...content, ino, allocatedBytes, isLocked: (flags & immutableFlag) !== 0 }]);
    if (kind !== "directory") return;
    const names = (await namesIn(vfs, ino, superuser)).filter((name) => name !== "." && name !== "..");
    await Promise.all(names.map(async (name) => visit(await enter(ino, name), `${at}/${name}`)));
  };
  try {
    let ino = rootInode;
    for (const name of path.split("/")) ino = await enter(ino, name);
    await visit(ino, shownAs);
  } finally {
    for (const ino of held) vfs.forget(ino, 1);
  }
  return new Map(seen.toSorted(([one], [other]) => (one < other ? -1 : 1)));
}

export function isSameContent(one: Content, other: Content): boolean {
  return one.kind === other.kind && one.mode === other.mode && one.tag === other.tag && one.bytes.equals(other.bytes);
}

function described({ kind, mode, tag, bytes }: Content): string {
  return `a ${kind} of ${bytes.length} bytes with mode ${mode.toString(8)} and tag "${tag}"`;
}

/** Null if they are equal, also in their hard links. */
export function difference(model: ModelTree, seen: SeenTree, isLeftOut: (path: string) => boolean = () => false): string | null {
  const firstPaths = new Map<object | InodeNumber, string>();
  for (const path of new Set([...seen.keys(), ...model.nodes.keys()])) {
    if (isGatewayPath(path) || isLeftOut(path)) continue;
    const wanted = model.nodes.get(path);
    const found = seen.get(path);
    if (found === undefined) return `${path} is missing`;
    if (wanted === undefined) return `${path} should not exist`;
    if (described(found) !== described(wanted)) return `${path} is ${described(found)}, and should be ${described(wanted)}`;
    if (!found.bytes.equals(wanted.bytes)) return `${path} has other bytes`;
    const first = firstPaths.get(wanted) ?? path;
    const firstFound = firstPaths.get(found.ino) ?? path;
    if (first !== firstFound) return `${path} is the inode of ${firstFound}, and should be that of ${first}`;
    firstPaths.set(wanted, first).set(found.ino, first);
  }
  return null;
}

/** As `du` and `find` count it. */
export function usageOf(seen: SeenTree, directory: string): Amount {
  const inside = [...seen].filter(([path]) => isWithin(path, directory));
  const sizes = new Map(inside.map(([, { ino, kind, allocatedBytes }]) => [ino, kind === "file" ? allocatedBytes : 0]));
  return { bytes: [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0), inodes: sizes.size };
}
