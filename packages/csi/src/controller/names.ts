/**
 * From the names that Kubernetes chooses to names in cfs.
 *
 * Invariant: a key has only letters, digits, "-" and "_", whatever the name has, and two names
 * never share one. Keys are stored, so this mapping never changes.
 */
import { hash } from "node:crypto";
import { refusal, required } from "../status.ts";
import { idBytesMax } from "../volume-id.ts";

const plain = /^[a-z0-9][a-z0-9-]{0,47}$/;

/** Kubernetes makes names like pvc-UUID, and these stay as they are. */
export function keyOf(name: string): string {
  return plain.test(name) ? name : `h_${hash("sha256", name).slice(0, 40)}`;
}

export function isKey(text: string): boolean {
  return plain.test(text) || /^h_[0-9a-f]{40}$/.test(text);
}

/** For the name of a new volume or snapshot. */
export function checkedKey(name: string): string {
  if (Buffer.byteLength(required(name, "name")) <= idBytesMax) return keyOf(name);
  throw refusal("INVALID", `the name has ${Buffer.byteLength(name)} bytes`, `use at most ${idBytesMax}`);
}

/**
 * Snapshots have one name space in the whole file system. This prefix marks those of one
 * controller, so several clusters of Kubernetes can share cfs, each with its own root.
 */
export function prefixOf(root: string): string {
  return `csi-${hash("sha256", root).slice(0, 8)}-`;
}
