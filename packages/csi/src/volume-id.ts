/**
 * The ids of volumes. That of a file-system volume is the absolute path of its directory in cfs.
 * That of a block volume is `block:` and the absolute path of its image, a regular file. Users
 * write ids into static volumes, so none is trusted.
 */
import { quoted, refusal, required } from "./status.ts";

export interface VolumeId {
  readonly kind: "directory" | "block";
  /** Of the directory or the image. */
  readonly path: string;
  /** The parts of `path`. The caller must not follow a symbolic link among them. */
  readonly names: readonly string[];
}

/** The limit of CSI for any string. */
export const idBytesMax = 128;
export const blockPrefix = "block:";

/** Null for a text that is the id of no volume. */
export function readVolumeId(text: string): VolumeId | null {
  if (Buffer.byteLength(text) > idBytesMax) return null;
  const kind = text.startsWith(blockPrefix) ? "block" : "directory";
  const path = kind === "block" ? text.slice(blockPrefix.length) : text;
  const [first, ...names] = path.split("/");
  // The decoder puts U+FFFD in the place of bytes that are no UTF-8.
  if (first !== "" || names.length === 0 || /[\p{Cc}\uFFFD]/u.test(text)) return null;
  return names.some((name) => name === "" || name === "." || name === "..") ? null : { kind, path, names };
}

/** INVALID for an empty id. NOT_FOUND for a malformed one, as CSI wants for any unknown volume. */
export function parseVolumeId(text: string): VolumeId {
  const id = readVolumeId(required(text, "volume id"));
  if (id !== null) return id;
  throw refusal(
    "NOT_FOUND",
    `${quoted(text)} is not the id of a volume`,
    `use the absolute path of a directory below /, or "block:" and that of a file, with at most ${idBytesMax} bytes and without ".", ".." or empty names`,
  );
}
