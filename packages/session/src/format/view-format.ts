/**
 * What a mount asks about snapshots, from session version 14 on. No answer comes with a lease,
 * because a snapshot never changes.
 *
 *     view       | cut v | a request |      answered as that request, from the state at the cut
 *     snapshots  | directory v |            reply: | count v | name, cut v, timeMs v, ino v | … |
 *
 * A view has read plans from rules version 11 on.
 */
import { ByteReader, ByteWriter } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { readCut, readList } from "@cfs/namespace";
import type { Snapshot } from "@cfs/namespace";
import type { Request } from "./session-format.ts";

const viewedKinds = ["inode", "dirent", "directory", "xattr", "read", "plan", "seek"] as const;

export type ViewedRequest = Extract<Request, { readonly kind: (typeof viewedKinds)[number] }>;

export interface SnapshotEntry extends Pick<Snapshot, "name" | "cut" | "timeMs"> {
  /** The directory of the snapshot that stands for the one that was asked about. */
  readonly ino: InodeNumber;
}

export function isViewed(request: Request): request is ViewedRequest {
  return (viewedKinds as readonly string[]).includes(request.kind);
}

export function encodeSnapshotsReply(snapshots: readonly SnapshotEntry[]): Uint8Array {
  const writer = new ByteWriter(256).varint(snapshots.length);
  for (const { name, cut, timeMs, ino } of snapshots) writer.latin1(name).varint(cut).varint(timeMs).varint(ino);
  return writer.take();
}

export function decodeSnapshotsReply(body: Uint8Array): SnapshotEntry[] {
  const reader = new ByteReader(body, "snapshots reply");
  const snapshots = readList(reader, reader.varint(), () => ({
    name: reader.latin1() as Name,
    cut: readCut(reader),
    timeMs: reader.varint(),
    ino: reader.varint() as InodeNumber,
  }));
  reader.end();
  return snapshots;
}
