/**
 * The entries of the trash agree with their order of expiry, the holds, the inodes and the sums.
 */
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { accountKinds, accountName } from "../quotas/quota-records.ts";
import type { Account } from "../quotas/quota-records.ts";
import { restoreJobsCodec, trashEntryCodec, trashHoldCodec, trashSettingsCodec, trashSumsCodec } from "../trash/trash-format.ts";
import type { TrashSums } from "../trash/trash-records.ts";
import { hashOfKey } from "./balance.ts";
import type { Terms } from "./balance.ts";
import type { CheckRun } from "./check.ts";
import { isSuspect, sieve } from "./sieve.ts";
import { decodeOr, eachPage, eachRecord, pagesIn, pagesOf, prepareReads, recordAt, shortPage } from "./stream.ts";
import type { Stage } from "./stream.ts";

function addShare({ terms }: CheckRun, { kind, id }: Account, { entryCount, heldBytes }: TrashSums, sign: number): void {
  terms.trashShares.add(id, accountKinds.indexOf(kind), 0, sign * entryCount);
  terms.trashShares.add(id, accountKinds.indexOf(kind), 1, sign * heldBytes);
}

async function checkHolds(run: CheckRun, page: readonly KvEntry[]): Promise<void> {
  const inodeKeys = page.map(({ key }) => keys.inodeKey(keys.ownerOfKey(key)));
  await prepareReads(run.kv, inodeKeys);
  for (const record of page) {
    const [ino, hold] = [keys.ownerOfKey(record.key), decodeOr(run, record, trashHoldCodec.decode)];
    if (hold === null) continue;
    const inode = recordAt(run, keys.inodeKey(ino), decodeInode);
    if (inode === null) run.report("trash", ino, "is in the trash, but has no inode");
    else if (inode.nlink > 0 && hold.heldBytes > 0) run.report("trash", ino, "has links, but its bytes count for the trash");
    run.counts.trashBytes += hold.heldBytes;
    run.terms.trashHolds.add(ino, 0, 0, -hold.entryCount);
    for (const account of hold.accounts ?? []) addShare(run, account, hold, -1);
  }
}

export const trashStages: readonly Stage[] = [
  eachRecord(keys.kindRange("u"), (run, record) => {
    const [id, entry] = [keys.parseTrashEntryKey(record.key), decodeOr(run, record, trashEntryCodec.decode)];
    run.counts.trashEntries++;
    run.terms.trashHolds.add(id.ino, 0, 0, 1);
    if (entry !== null) run.terms.expiries.add(hashOfKey(keys.expiryKey(entry.expiresMs, id)), 0, 0, 1);
  }),
  eachRecord(keys.expiryRange, (run, { key }) => run.terms.expiries.add(hashOfKey(key), 0, 0, -1)),
  eachPage(keys.kindRange("t"), checkHolds, shortPage),
  eachRecord(keys.trashShareRange, (run, record) => {
    const [account, sums] = [keys.parseQuotaUsageKey(record.key), decodeOr(run, record, trashSumsCodec.decode)];
    if (account !== null && sums !== null) addShare(run, account, sums, 1);
  }),
];

export async function lookAtExpiries(run: CheckRun): Promise<void> {
  for await (const page of pagesOf(run.kv, "u", shortPage)) {
    for (const record of page) {
      const id = keys.parseTrashEntryKey(record.key);
      const entry = decodeOr(run, record, trashEntryCodec.decode);
      if (entry !== null && run.kv.get(keys.expiryKey(entry.expiresMs, id)) === null) run.report("trash", id.ino, "an entry never expires");
    }
  }
  for await (const page of pagesIn(run.kv, keys.expiryRange, shortPage)) {
    for (const { expiresMs, id } of page.map(({ key }) => keys.parseExpiryKey(key))) {
      if (recordAt(run, keys.trashEntryKey(id), trashEntryCodec.decode)?.expiresMs !== expiresMs)
        run.report("trash", id.ino, "a time of expiry belongs to no entry");
    }
  }
}

async function addHolds(run: CheckRun, terms: Terms): Promise<void> {
  for await (const page of pagesOf(run.kv, "u")) for (const { key } of page) terms.add(keys.parseTrashEntryKey(key).ino, 0, 0, 1);
  for await (const page of pagesOf(run.kv, "t"))
    for (const record of page)
      terms.add(keys.ownerOfKey(record.key), 0, 0, -(decodeOr(run, record, trashHoldCodec.decode)?.entryCount ?? 0));
}

export async function lookAtHolds(run: CheckRun): Promise<void> {
  for (const suspects of await sieve(run.limits.inodesPerPass, (cells) => addHolds(run, cells))) {
    const excess = new Map<number, number>();
    await addHolds(run, {
      add: (ino, _kind, _detail, count) => isSuspect(suspects, ino) && excess.set(ino, (excess.get(ino) ?? 0) + count),
    });
    for (const [ino, count] of excess) {
      if (count === 0) continue;
      const hold = recordAt(run, keys.trashHoldKey(ino as InodeNumber), trashHoldCodec.decode);
      if (hold === null) run.report("trash", ino, "has entries, but the trash does not hold it");
      else run.report("trash", ino, `the inode counts ${hold.entryCount} entries, but has ${hold.entryCount + count}`);
    }
    if (run.isFull()) return;
  }
}

export async function lookAtShares(run: CheckRun): Promise<void> {
  const none: TrashSums = { entryCount: 0, heldBytes: 0 };
  const differences = new Map<string, TrashSums>();
  const add = (account: Account, sums: TrashSums, sign: number): void => {
    const { entryCount, heldBytes } = differences.get(accountName(account)) ?? none;
    differences.set(accountName(account), {
      entryCount: entryCount + sign * sums.entryCount,
      heldBytes: heldBytes + sign * sums.heldBytes,
    });
  };
  for await (const page of pagesOf(run.kv, "t"))
    for (const hold of page.flatMap((record) => decodeOr(run, record, trashHoldCodec.decode) ?? []))
      for (const account of hold.accounts ?? []) add(account, hold, -1);
  for await (const page of pagesIn(run.kv, keys.trashShareRange)) {
    for (const record of page) {
      const account = keys.parseQuotaUsageKey(record.key);
      if (account !== null) add(account, decodeOr(run, record, trashSumsCodec.decode) ?? none, 1);
    }
  }
  for (const [name, { entryCount, heldBytes }] of differences)
    if (entryCount !== 0 || heldBytes !== 0)
      run.report("trash", name, `its sums differ from a recount by ${entryCount} entries and ${heldBytes} bytes`);
}

export function checkTrashSums(run: CheckRun): void {
  recordAt(run, keys.restoreJobsKey, restoreJobsCodec.decode);
  recordAt(run, keys.trashSettingsKey, trashSettingsCodec.decode);
  const counted = { entryCount: run.counts.trashEntries, heldBytes: run.counts.trashBytes };
  const stored = recordAt(run, keys.trashSumsKey, trashSumsCodec.decode);
  for (const name of Object.keys(counted) as (keyof TrashSums)[]) {
    const sum = stored?.[name] ?? 0;
    if (sum !== counted[name]) run.report("trash", name, `the sum is ${sum}, but a recount gives ${counted[name]}`);
  }
}
