/**
 * Binary form of the records and the command of quotas (v = varint). Their keys are in keys.ts.
 *
 *     account   | kind 1 | id v |
 *     usage     | version 1 | bytes v | inodes v |
 *     quota     | version 1 | account | for bytes and inodes: hard v, soft v, since v | grace v |
 *     head      | version 1 | number of quotas v |
 *     count     | version 1 | after v | is done 1 |
 *     command   | kind 1 | set: quota | remove: account | count: count v, ino v …, is last 1 |
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readInodeNumber } from "../format/record-format.ts";
import { treeItemsMax } from "../trees/tree-records.ts";
import { accountKinds } from "./quota-records.ts";
import type { Account, Amount, ChangeQuotas, Limit, OwnerCount, Quota } from "./quota-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["set", "remove", "count"] as const;

export function writeAccount(writer: ByteWriter, { kind, id }: Account): ByteWriter {
  return writer.u8(accountKinds.indexOf(kind)).varint(id);
}

export function readAccount(reader: ByteReader): Account {
  return { kind: accountKinds[reader.u8()] ?? corrupt("a quota is of unknown kind"), id: reader.varint() };
}

export function writeAmount(writer: ByteWriter, { bytes, inodes }: Amount): ByteWriter {
  return writer.varint(bytes).varint(inodes);
}

export function readAmount(reader: ByteReader): Amount {
  return { bytes: reader.varint(), inodes: reader.varint() };
}

function writeQuota(writer: ByteWriter, quota: Quota): void {
  writeAccount(writer, quota);
  for (const { hard, soft, overSinceSec } of [quota.bytes, quota.inodes]) writer.varint(hard).varint(soft).varint(overSinceSec);
  writer.varint(quota.graceSec);
}

function readQuota(reader: ByteReader): Quota {
  const readLimit = (): Limit => ({ hard: reader.varint(), soft: reader.varint(), overSinceSec: reader.varint() });
  return { ...readAccount(reader), bytes: readLimit(), inodes: readLimit(), graceSec: reader.varint() };
}

export const amountCodec: RecordCodec<Amount> = recordCodec("the usage of a quota", writeAmount, readAmount);
export const quotaCodec: RecordCodec<Quota> = recordCodec("a quota", writeQuota, readQuota);

export const quotasHeadCodec: RecordCodec<number> = recordCodec<number>(
  "the number of quotas",
  (writer, count) => writer.varint(count),
  (reader) => reader.varint(),
);

export const ownerCountCodec: RecordCodec<OwnerCount> = recordCodec<OwnerCount>(
  "the count for owners",
  (writer, { after, isDone }) => writer.varint(after).u8(isDone ? 1 : 0),
  (reader) => ({ after: reader.varint() as InodeNumber | 0, isDone: reader.u8() !== 0 }),
);

export function writeChangeQuotas(writer: ByteWriter, { change }: ChangeQuotas): void {
  writer.u8(changeKinds.indexOf(change.kind));
  if (change.kind === "set") return writeQuota(writer, change.quota);
  if (change.kind === "remove") return void writeAccount(writer, change.account);
  writer.varints(change.inos);
  writer.u8(change.isLast ? 1 : 0);
}

export function readChangeQuotas(reader: ByteReader): ChangeQuotas {
  const type = "changeQuotas";
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of quotas has an unknown kind");
  if (kind === "set") return { type, change: { kind, quota: readQuota(reader) } };
  if (kind === "remove") return { type, change: { kind, account: readAccount(reader) } };
  return { type, change: { kind, inos: readUpTo(reader, treeItemsMax, readInodeNumber), isLast: reader.u8() !== 0 } };
}
