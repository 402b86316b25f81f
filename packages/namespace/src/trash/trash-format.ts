/**
 * Binary form of the records and the command of the trash (v = varint). Their keys are in keys.ts.
 *
 *     settings  | version 1 | number v | count v | root v, path, keepMs v | … |
 *     sums      | version 1 | entryCount v | heldBytes v |
 *     entry     | version 1 | removerUid v | keepMs v | expiresMs v |
 *     hold      | version 1 | entryCount v | heldBytes v | name | if any: count v, accounts |
 *     jobs      | version 1 | text |
 *     id        | parent v | timeUs v | ino v | name |
 *     command   | 0 | settings |   | 1 | expiresMs v | count v | ids |   | 2 | count v | ids |
 *               | 3 | text |
 *
 * Invariant: a decoder gives a record whose every field is in range, or throws CORRUPT.
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readName } from "../format/command-parts.ts";
import { readUpTo, recordCodec } from "../format/record-codec.ts";
import type { RecordCodec } from "../format/record-codec.ts";
import { corrupt, readId, readInodeNumber } from "../format/record-format.ts";
import { readAccount, writeAccount } from "../quotas/quota-format.ts";
import type { Account } from "../quotas/quota-records.ts";
import { trashAccountsMax, trashItemsMax, trashRootsMax } from "./trash-records.ts";
import type { ChangeTrash, TrashEntry, TrashHold, TrashId, TrashSettings, TrashSums } from "./trash-records.ts";

/** The numbers are on disk: never changed. */
const changeKinds = ["settings", "expire", "purge", "jobs"] as const;

function writeSettings(writer: ByteWriter, { number, roots }: TrashSettings): void {
  writer.varint(number).varint(roots.length);
  for (const { root, path, keepMs } of roots) writer.varint(root).latin1(path).varint(keepMs);
}

function readSettings(reader: ByteReader): TrashSettings {
  const number = reader.varint();
  const roots = readUpTo(reader, trashRootsMax, () => ({ root: readInodeNumber(reader), path: reader.latin1(), keepMs: reader.varint() }));
  return roots.some(({ keepMs }) => keepMs === 0) ? corrupt("a trash keeps files for no time") : { number, roots };
}

export const trashSettingsCodec: RecordCodec<TrashSettings> = recordCodec("the settings of the trash", writeSettings, readSettings);

export const trashSumsCodec: RecordCodec<TrashSums> = recordCodec<TrashSums>(
  "the sums of the trash",
  (writer, { entryCount, heldBytes }) => writer.varint(entryCount).varint(heldBytes),
  (reader) => ({ entryCount: reader.varint(), heldBytes: reader.varint() }),
);

export const trashEntryCodec: RecordCodec<TrashEntry> = recordCodec<TrashEntry>(
  "an entry of the trash",
  (writer, { removerUid, keepMs, expiresMs }) => writer.varint(removerUid).varint(keepMs).varint(expiresMs),
  (reader) => ({ removerUid: readId(reader), keepMs: reader.varint(), expiresMs: reader.varint() }),
);

function readAccounts(reader: ByteReader): Account[] {
  const accounts = readUpTo(reader, trashAccountsMax, readAccount);
  return accounts.length > 0 ? accounts : corrupt("a hold of the trash has an empty list of accounts");
}

export const trashHoldCodec: RecordCodec<TrashHold> = recordCodec<TrashHold>(
  "a hold of the trash",
  (writer, { entryCount, heldBytes, name, accounts }) => {
    writer.varint(entryCount).varint(heldBytes).latin1(name);
    if (accounts !== undefined) writer.list(accounts, writeAccount);
  },
  (reader) => ({
    entryCount: reader.varint(),
    heldBytes: reader.varint(),
    name: readName(reader),
    ...(reader.remaining > 0 && { accounts: readAccounts(reader) }),
  }),
);

export const restoreJobsCodec: RecordCodec<string> = recordCodec<string>(
  "the list of restores",
  (writer, text) => writer.utf8(text),
  (reader) => reader.utf8(),
);

export function writeTrashId(writer: ByteWriter, { parent, timeUs, ino, name }: TrashId): ByteWriter {
  return writer.varint(parent).varint(timeUs).varint(ino).latin1(name);
}

export function readTrashId(reader: ByteReader): TrashId {
  return { parent: readInodeNumber(reader), timeUs: reader.varint(), ino: readInodeNumber(reader), name: readName(reader) };
}

export function writeChangeTrash(writer: ByteWriter, { change }: ChangeTrash): void {
  writer.u8(changeKinds.indexOf(change.kind));
  if (change.kind === "settings") return writeSettings(writer, change.settings);
  if (change.kind === "jobs") return void writer.utf8(change.text);
  if (change.kind === "expire") writer.varint(change.expiresMs);
  writer.list(change.ids, writeTrashId);
}

export function readChangeTrash(reader: ByteReader): ChangeTrash {
  const type = "changeTrash";
  const kind = changeKinds[reader.u8()] ?? corrupt("a change of the trash has an unknown kind");
  if (kind === "settings") return { type, change: { kind, settings: readSettings(reader) } };
  if (kind === "jobs") return { type, change: { kind, text: reader.utf8() } };
  const readIds = (): TrashId[] => readUpTo(reader, trashItemsMax, readTrashId);
  return { type, change: kind === "expire" ? { kind, expiresMs: reader.varint(), ids: readIds() } : { kind, ids: readIds() } };
}
