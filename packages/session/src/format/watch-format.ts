/**
 * What a mount asks of the change feed, from session version 14 on. The reply is the page as JSON,
 * which the mount only passes on.
 *
 *     request  | caller | path | since |
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readCaller, writeCaller } from "@cfs/namespace";
import type { FeedPage, WatchEvent, WatchQuery } from "@cfs/namespace";

export function writeWatchQuery(writer: ByteWriter, { caller, path, since }: WatchQuery): void {
  writeCaller(writer, caller);
  writer.latin1(path).utf8(since);
}

export function readWatchQuery(reader: ByteReader): WatchQuery {
  return { caller: readCaller(reader), path: reader.latin1(), since: reader.utf8() };
}

export function encodeWatchPage(page: FeedPage<WatchEvent>): Uint8Array {
  return Buffer.from(JSON.stringify(page));
}

export function decodeWatchPage(body: Uint8Array): FeedPage<WatchEvent> {
  return JSON.parse(Buffer.from(body).toString()) as FeedPage<WatchEvent>;
}
