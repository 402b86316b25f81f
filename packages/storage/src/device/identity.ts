/**
 * identity.json at the root of every drive: whose it is. A drive without it, or with another's, is refused, so that data is never written
 * into a directory whose drive is not mounted, nor into another cluster's drive.
 *
 * It is written as identity.json.tmp and gets its name when every drive that is made with it has come so far: whoever is stopped in between can tell
 * by the pending ones which drives still belong to those that have a name.
 *
 * { "format": 2, "clusterId": 32 hex, "nodeId": 32 hex, "node": its number, 1 where it is missing, "driveId": 32 hex, "createdAt": ISO time }
 * An encrypted drive has format 3, which older releases refuse, and "wraps": [{ "keyId", "sealed" }].
 * A drive with a raw device has format 4, or 5 if it is encrypted, and "device": { "id", "path", "sizeBytes" }.
 * More members may follow: they are kept out.
 */
import { CfsError } from "@cfs/core";
import type { ClusterId, DriveId, NodeId } from "@cfs/core";

import type { Io } from "./io.ts";
import { blockBytes, openPlain } from "./io.ts";

/** What an identity is called until all drives of a new node have theirs. */
const pendingName = "identity.json.tmp";
export const identityName = "identity.json";
export const driveFormat = 2;
export const encryptedDriveFormat = 3;
export const deviceDriveFormat = 4;
const encryptedDeviceDriveFormat = 5;
/** An identity is far smaller; more is no identity. */
const identityBytesMax = 65_536;
const idPattern = /^[0-9a-f]{32}$/;

/** The data key of a drive, sealed with one master key (drive-cipher.ts). */
export interface KeyWrap {
  readonly keyId: string;
  readonly sealed: string;
}

function isWrap(value: unknown): value is KeyWrap {
  const { keyId, sealed } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return typeof keyId === "string" && /^[0-9a-f]{16}$/.test(keyId) && typeof sealed === "string";
}

/** The raw device that has the containers of a drive. Its labels have the id. */
export interface DeviceName {
  readonly id: string;
  /** As it was named then. The kernel can give it another one. */
  readonly path: string;
  readonly sizeBytes: number;
}

export function isDeviceName(value: unknown): value is DeviceName {
  const { id, path, sizeBytes } = (value ?? {}) as Readonly<Record<string, unknown>>;
  return (
    typeof id === "string" &&
    idPattern.test(id) &&
    typeof path === "string" &&
    Number.isSafeInteger(sizeBytes) &&
    Number(sizeBytes) >= blockBytes
  );
}

/** A release refuses a drive with a member that it does not know. */
export function formatOf({ wraps, device }: { readonly wraps?: unknown; readonly device?: unknown }): number {
  if (device === undefined) return wraps === undefined ? driveFormat : encryptedDriveFormat;
  return wraps === undefined ? deviceDriveFormat : encryptedDeviceDriveFormat;
}

export interface DriveIdentity {
  readonly format: number;
  readonly clusterId: ClusterId;
  readonly nodeId: NodeId;
  /** Number of the node in its cluster, from 1. */
  readonly node: number;
  readonly driveId: DriveId;
  readonly createdAt: string;
  /** Only of an encrypted drive. */
  readonly wraps?: readonly KeyWrap[];
  readonly device?: DeviceName;
}

export function parseIdentity(text: string, path: string): DriveIdentity {
  const damaged = (what: string): CfsError =>
    new CfsError("CORRUPT", `${path} does not describe a drive: ${what}; restore a copy of this file, or replace the drive`);
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new CfsError("CORRUPT", damaged("it is not JSON").message.replace(/^CORRUPT: /, ""), { cause });
  }
  if (typeof value !== "object" || value === null) throw damaged("it is not an object");
  const fields = value as Readonly<Record<string, unknown>>;
  const {
    format,
    clusterId,
    nodeId,
    node = 1,
    driveId,
    createdAt,
  } = fields as Readonly<Record<"format" | "clusterId" | "nodeId" | "node" | "driveId" | "createdAt", unknown>>;
  if (typeof format !== "number" || !Number.isSafeInteger(format) || format < 1) throw damaged("its format is not a number");
  if (format > encryptedDeviceDriveFormat) {
    throw new CfsError(
      "NOT_SUPPORTED",
      `${path} has format ${format}, and this cfs reads formats up to ${encryptedDeviceDriveFormat}; start the cfs that wrote it, or a newer one`,
    );
  }
  if (format < driveFormat) {
    const cure =
      "copy the files to new drives: cfs upgrade --old-cfs OLD/cfs --from DIR… --data DIR…; to get the old program, make a second clone OLD of cfs, and run there: git checkout 6281954 && node scripts/setup.mjs";
    throw new CfsError("NOT_SUPPORTED", `${path} has the old format ${format}, and this cfs reads format ${driveFormat}; ${cure}`);
  }
  for (const [name, id] of Object.entries({ clusterId, nodeId, driveId })) {
    if (typeof id !== "string" || !idPattern.test(id)) throw damaged(`its ${name} is not 32 hex digits`);
  }
  if (typeof node !== "number" || !Number.isSafeInteger(node) || node < 1) throw damaged("the number of its node is none");
  if (typeof createdAt !== "string") throw damaged("its createdAt is missing");
  const identity = { format, clusterId: clusterId as ClusterId, nodeId: nodeId as NodeId, node, driveId: driveId as DriveId, createdAt };
  const { wraps, device } = fields;
  if (device === undefined ? format >= deviceDriveFormat : !isDeviceName(device)) throw damaged("its device does not fit its format");
  const areWraps = Array.isArray(wraps) && wraps.length > 0 && wraps.every(isWrap);
  // One flipped bit turns format 3 into 2, and such a drive must not pass for a plain one.
  if (format !== formatOf({ wraps, device }) || (wraps !== undefined && !areWraps)) throw damaged("its keys do not fit its format");
  return { ...identity, ...(areWraps && { wraps }), ...(isDeviceName(device) && { device }) };
}

export function readIdentity(io: Io, directory: string): Promise<DriveIdentity> {
  return readFrom(io, `${directory}/${identityName}`);
}

/** Null where there is none, or what is there was not written to its end. */
export async function readPendingIdentity(io: Io, directory: string): Promise<DriveIdentity | null> {
  return readFrom(io, `${directory}/${pendingName}`).catch((reason: unknown) => {
    const { code } = CfsError.from(reason);
    if (code === "NOT_FOUND" || code === "CORRUPT") return null;
    throw reason;
  });
}

async function readFrom(io: Io, path: string): Promise<DriveIdentity> {
  const file = await io.open(path, { ...openPlain, readOnly: true });
  try {
    const bytes = Buffer.alloc(Math.min(file.sizeBytes, identityBytesMax));
    const count = await io.read(file, bytes, 0);
    return parseIdentity(bytes.toString("utf8", 0, count), path);
  } finally {
    await io.close(file);
  }
}

/** Durable, but no identity yet. */
export async function writePendingIdentity(io: Io, directory: string, identity: DriveIdentity): Promise<void> {
  const file = await io.open(`${directory}/${pendingName}`, { ...openPlain, create: true });
  try {
    await io.truncate(file, 0);
    await io.write(file, [Buffer.from(`${JSON.stringify(identity, null, 2)}\n`)], 0);
    await io.syncData(file);
  } finally {
    await io.close(file);
  }
  await io.syncDirectory(directory);
}

/** Atomic and durable: from now on the directory is a drive. */
export function commitIdentity(io: Io, directory: string): Promise<void> {
  return io.rename(`${directory}/${pendingName}`, `${directory}/${identityName}`);
}
