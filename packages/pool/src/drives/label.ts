/**
 * The label says to which pool a drive belongs, and as which drive. It is the file .cfs-pool/label
 * of a data drive, and the first page of a parity file.
 *
 *   | 512 bytes: crc32c in hex, identity as JSON | 512 bytes: crc32c in hex, stamp |
 *
 * The stamp is the number of a durable commit. Content files that end before it are old.
 */
import { crc32c } from "@cfs/native";
import { FileBatch } from "@cfs/native/files";
import { errnoText } from "../refusal.ts";

export const sectorBytes = 512;
export const labelBytes = 4096;
/** It also stands for the intent log of the drive, which has no version of its own. */
export const labelFormat = 1;
const format = `cfs pool drive ${labelFormat}`;

export interface Identity {
  readonly pool: string;
  readonly name: string;
  readonly id: string;
}

export type Label =
  | (Identity & { readonly kind: "label"; readonly stamp: number })
  | { readonly kind: "none" | "unknown"; readonly problem: string; readonly isReadable?: true };

function sector(value: unknown): Buffer {
  const bytes = Buffer.alloc(sectorBytes, " ");
  bytes.write(`${JSON.stringify(value)}\n`, 9);
  bytes.write(crc32c(bytes.subarray(8)).toString(16));
  return bytes;
}

function valueOf(bytes: Buffer): unknown {
  return Number.parseInt(bytes.toString("latin1", 0, 8), 16) === crc32c(bytes.subarray(8)) ? JSON.parse(bytes.toString("utf8", 8)) : null;
}

export function encodeIdentity({ pool, name, id }: Identity): Buffer {
  return sector({ format, pool, name, id });
}

export function encodeStamp(seq: number): Buffer {
  return sector(seq);
}

function decode(bytes: Buffer, result: number): Label {
  if (result === 0 || result === -2) return { kind: "none", problem: "it is empty or not mounted" };
  if (result < 0) return { kind: "unknown", problem: errnoText(result) };
  const identity = valueOf(bytes.subarray(0, sectorBytes)) as (Identity & { readonly format: string }) | null;
  if (identity?.format !== format) return { kind: "unknown", problem: "it has no valid label", isReadable: true };
  return { ...identity, kind: "label", stamp: Number(valueOf(bytes.subarray(sectorBytes))) };
}

export async function readLabels(paths: readonly string[]): Promise<Label[]> {
  const batch = new FileBatch();
  const buffers = paths.map((path) => {
    const bytes = Buffer.allocUnsafe(2 * sectorBytes).fill(0);
    batch.read(path, 0, bytes);
    return bytes;
  });
  const results = await batch.run();
  return buffers.map((bytes, index) => decode(bytes, results[index] as number));
}

export async function readLabel(path: string): Promise<Label> {
  return (await readLabels([path]))[0] as Label;
}
