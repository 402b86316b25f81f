/**
 * Binary form of the records and the command of the feed (v = varint). Their keys are in keys.ts.
 * Every record begins with its version, 1.
 *
 *     page      | items | 255 |
 *     event     | kind 1 | type 1 | timeMs v | uid v | ino v | directory v | name |
 *     renamed   | event | fromDirectory v | fromName | isExchange 1 | replacedIno v |
 *     mark      | 16 to 19 | transaction |   and for deciding: | count v | shards v |
 *     others    | 20 | count v | inos v |     | 21 | repaired
 *     head      | isOn 1 | first v | count v | sealed v |
 *     past      | number v | parent v | name | mode v | uid v | gid v | flags 1 | acl | transaction | step v |
 *     batch     | id v | previousId v | number v | count v | counts v |
 *     settings  | keepMs v | eventsMax v | readMs v |
 *     webhooks  | count v | name, url, path, secret, position | … |
 *
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import { unreachable } from "@cfs/core";
import type { ByteReader, ByteWriter, InodeNumber, Name } from "@cfs/core";
import { readFlags, readName } from "../format/command-parts.ts";
import { corrupt, readId, readInodeNumber, readKind, writeKind } from "../format/record-format.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { shardCountMax } from "../names/placement.ts";
import { readTransactionId, writeTransactionId } from "../transaction/transaction-format.ts";
import { feedDropBatchesMax, feedEventKinds, feedPageItems, isFeedEvent, webhooksMax } from "./feed-records.ts";
import type { ChangeFeed, FeedBatch, FeedEvent, FeedHead, FeedItem, FeedSettings, PastDirectory, Webhook } from "./feed-records.ts";

/** The positions are on disk: never changed. */
const otherKinds = ["prepared", "decided", "finished", "deciding", "part", "repaired"] as const;
const firstOtherKind = 16;
const changeKinds = ["on", "off", "seal", "dropPages", "batch", "dropBatches", "settings", "webhook", "dropWebhook"] as const;

export const pageEnd = 255;
export const noName = "" as Name;

const readNumbers = (reader: ByteReader, countMax: number): number[] => readUpTo(reader, countMax, () => reader.varint());
const readFlag = (reader: ByteReader): boolean => readFlags(reader, 1) === 1;

export function writeFeedItem(writer: ByteWriter, item: FeedItem): void {
  if (isFeedEvent(item)) {
    writeKind(writer.u8(feedEventKinds.indexOf(item.kind)), item.type);
    writer.varint(item.timeMs).varint(item.uid).varint(item.ino).varint(item.directory);
    if (item.directory !== 0) writer.latin1(item.name);
    if (item.kind === "renamed")
      writer.varint(item.fromDirectory).latin1(item.fromName).u8(Number(item.isExchange)).varint(item.replacedIno);
    return;
  }
  writer.u8(firstOtherKind + otherKinds.indexOf(item.kind));
  if ("id" in item) writeTransactionId(writer, item.id);
  if (item.kind === "deciding") writer.varints(item.participants);
  if (item.kind === "part") writer.varints(item.inos);
}

function readEvent(reader: ByteReader, kind: FeedEvent["kind"]): FeedEvent {
  const [type, timeMs, uid, ino] = [readKind(reader), reader.varint(), readId(reader), readInodeNumber(reader)];
  const directory = reader.varint() as InodeNumber;
  const name = directory === 0 ? noName : readName(reader);
  const isRename = kind === "renamed";
  const fromDirectory = isRename ? readInodeNumber(reader) : 0;
  const fromName = isRename ? readName(reader) : noName;
  const isExchange = isRename && readFlag(reader);
  const replacedIno = isRename ? (reader.varint() as InodeNumber) : 0;
  return { kind, timeMs, uid, ino, type, directory, name, fromDirectory, fromName, isExchange, replacedIno };
}

function readItem(reader: ByteReader, number: number): FeedItem {
  const eventKind = feedEventKinds[number];
  if (eventKind !== undefined) return readEvent(reader, eventKind);
  const kind = otherKinds[number - firstOtherKind] ?? corrupt("an item of the feed has an unknown kind");
  if (kind === "repaired") return { kind };
  if (kind === "part") return { kind, inos: readUpTo(reader, 2, readInodeNumber) };
  const id = readTransactionId(reader);
  return kind === "deciding" ? { kind, id, participants: readNumbers(reader, shardCountMax) } : { kind, id };
}

export const feedPageCodec: RecordCodec<readonly FeedItem[]> = recordCodec<readonly FeedItem[]>(
  "a page of the feed",
  (writer, items) => {
    for (const item of items) writeFeedItem(writer, item);
    writer.u8(pageEnd);
  },
  (reader) => {
    const items: FeedItem[] = [];
    for (let number = reader.u8(); number !== pageEnd; number = reader.u8()) items.push(readItem(reader, number));
    return items.length > feedPageItems ? corrupt("a page of the feed has too many items") : items;
  },
);

export const feedHeadCodec: RecordCodec<FeedHead> = recordCodec<FeedHead>(
  "the head of the feed",
  (writer, { isOn, first, count, sealed }) => writer.u8(Number(isOn)).varint(first).varint(count).varint(sealed),
  (reader) => ({ isOn: readFlag(reader), first: reader.varint(), count: reader.varint(), sealed: reader.varint() }),
);

export const pastDirectoryCodec: RecordCodec<PastDirectory> = recordCodec<PastDirectory>(
  "a past directory",
  (writer, { number, parent, name, mode, uid, gid, acl, cause }) => {
    writer.varint(number).varint(parent).latin1(name).varint(mode).varint(uid).varint(gid);
    writer.u8((acl === null ? 0 : 1) | (cause === null ? 0 : 2));
    if (acl !== null) writer.bytes(acl);
    if (cause !== null) writeTransactionId(writer.varint(cause.step), cause.id);
  },
  (reader) => {
    const place = { number: reader.varint(), parent: reader.varint() as InodeNumber, name: reader.latin1() as Name };
    const rights = { mode: reader.varint(), uid: readId(reader), gid: readId(reader) };
    const flags = readFlags(reader, 3);
    const acl = (flags & 1) === 0 ? null : Uint8Array.from(reader.bytes());
    return { ...place, ...rights, acl, cause: (flags & 2) === 0 ? null : { step: reader.varint(), id: readTransactionId(reader) } };
  },
);

function writeBatch(writer: ByteWriter, { id, previousId, number, counts }: FeedBatch): void {
  writer.varint(id).varint(previousId).varint(number).varints(counts);
}

function readBatch(reader: ByteReader): FeedBatch {
  return { id: reader.varint(), previousId: reader.varint(), number: reader.varint(), counts: readNumbers(reader, shardCountMax) };
}

function writeSettings(writer: ByteWriter, { keepMs, eventsMax, readMs }: FeedSettings): void {
  writer.varint(keepMs).varint(eventsMax).varint(readMs);
}

function readSettings(reader: ByteReader): FeedSettings {
  return { keepMs: reader.varint(), eventsMax: reader.varint(), readMs: reader.varint() };
}

function writeWebhook(writer: ByteWriter, { name, url, path, secret, position }: Webhook): void {
  writer.latin1(name).latin1(url).latin1(path).bytes(secret).latin1(position);
}

function readWebhook(reader: ByteReader): Webhook {
  const [name, url, path] = [reader.latin1(), reader.latin1(), reader.latin1()];
  return { name, url, path, secret: Uint8Array.from(reader.bytes()), position: reader.latin1() };
}

export const feedBatchCodec: RecordCodec<FeedBatch> = recordCodec("a batch of the feed", writeBatch, readBatch);
export const feedSettingsCodec: RecordCodec<FeedSettings> = recordCodec("the settings of the feed", writeSettings, readSettings);
export const webhooksCodec: RecordCodec<readonly Webhook[]> = recordCodec<readonly Webhook[]>(
  "the webhooks",
  (writer, webhooks) => writer.list(webhooks, writeWebhook),
  (reader) => readUpTo(reader, webhooksMax, readWebhook),
);

export function writeChangeFeed(writer: ByteWriter, { change }: ChangeFeed): void {
  writer.u8(changeKinds.indexOf(change.kind));
  if (change.kind === "dropPages") writer.varint(change.before);
  else if (change.kind === "batch") writeBatch(writer, change.batch);
  else if (change.kind === "dropBatches") writer.varints(change.ids);
  else if (change.kind === "settings") writeSettings(writer, change.settings);
  else if (change.kind === "webhook") writeWebhook(writer, change.webhook);
  else if (change.kind === "dropWebhook") writer.latin1(change.name);
}

function readChange(reader: ByteReader): ChangeFeed["change"] {
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of the feed has an unknown kind");
  switch (kind) {
    case "on":
    case "off":
    case "seal":
      return { kind };
    case "dropPages":
      return { kind, before: reader.varint() };
    case "batch":
      return { kind, batch: readBatch(reader) };
    case "dropBatches":
      return { kind, ids: readNumbers(reader, feedDropBatchesMax) };
    case "settings":
      return { kind, settings: readSettings(reader) };
    case "webhook":
      return { kind, webhook: readWebhook(reader) };
    case "dropWebhook":
      return { kind, name: reader.latin1() };
    default:
      return unreachable(kind, "change of the feed");
  }
}

export function readChangeFeed(reader: ByteReader): ChangeFeed {
  return { type: "changeFeed", change: readChange(reader) };
}
