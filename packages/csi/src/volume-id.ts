/**
 * The ids of volumes. That of a file-system volume is the absolute path of its directory in cfs.
 * That of a block volume is `block:NAME`. Users write ids into static volumes, so none is trusted.
 */
import { quoted, refusal, required } from "./status.ts";

export type VolumeId =
  /** The caller must not follow a symbolic link among `names`. */
  | { readonly kind: "directory"; readonly path: string; readonly names: readonly string[] }
  | { readonly kind: "block"; readonly name: string };

/** The limit of CSI for any string. */
export const idBytesMax = 128;
export const blockPrefix = "block:";

/** Null for a text that is the id of no volume. */
export function readVolumeId(text: string): VolumeId | null {
  if (Buffer.byteLength(text) > idBytesMax) return null;
  if (text.startsWith(blockPrefix)) {
    const name = text.slice(blockPrefix.length);
    return /^[A-Za-z0-9][\w.-]{0,63}$/.test(name) ? { kind: "block", name } : null;
  }
  const [first, ...names] = text.split("/");
  // The decoder puts U+FFFD in the place of bytes that are no UTF-8.
  if (first !== "" || names.length === 0 || /[\p{Cc}\uFFFD]/u.test(text)) return null;
  return names.some((name) => name === "" || name === "." || name === "..") ? null : { kind: "directory", path: text, names };
}

/** INVALID for an empty id. NOT_FOUND for a malformed one, as CSI wants for any unknown volume. */
export function parseVolumeId(text: string): VolumeId {
  const id = readVolumeId(required(text, "volume id"));
  if (id !== null) return id;
  throw refusal(
    "NOT_FOUND",
    `${quoted(text)} is not the id of a volume`,
    `use block:NAME, or the absolute path of a directory below /, with at most ${idBytesMax} bytes and without ".", ".." or empty names`,
  );
}
