/**
 * Which session writes to a file-system volume that is for one node (docs/internals/csi.md).
 *
 *     trusted.cfs.csi-writer.VOLUME.NODE = the client id; both parts of the name are hashes
 *
 * The attribute lies on the parent of the volume, where no pod sees it, no clone copies it, and the
 * volume's quota does not count it. It means nothing once its session has ended.
 */
import { hash } from "node:crypto";

export interface WriterMark {
  /** The directory that has it. Empty for the root. */
  readonly path: string;
  /** The marks of all nodes for this volume begin so. */
  readonly prefix: string;
  readonly name: string;
}

const short = (text: string): string => hash("sha256", text).slice(0, 16);

export function writerMark(volumePath: string, nodeId: string): WriterMark {
  const prefix = `trusted.cfs.csi-writer.${short(volumePath)}.`;
  return { path: volumePath.slice(0, volumePath.lastIndexOf("/")), prefix, name: prefix + short(nodeId) };
}
