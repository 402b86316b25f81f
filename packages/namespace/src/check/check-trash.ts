/**
 * The entries of the trash agree with their order of expiry, the holds, the inodes and the sums.
 */
import { shardKeyCount } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { accountName } from "../quotas/quota-records.ts";
import type { Account } from "../quotas/quota-records.ts";
import { restoreJobsCodec, trashEntryCodec, trashHoldCodec, trashSettingsCodec, trashSumsCodec } from "../trash/trash-format.ts";
import type { TrashHold, TrashSums } from "../trash/trash-records.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, pagesIn, pagesOf, recordAt } from "./stream.ts";

/** Returns the number of entries. */
async function checkExpiries(run: CheckRun): Promise<number> {
  let entryCount = 0;
  for await (const page of pagesOf(run.kv, "u")) {
    for (const record of page) {
      const id = keys.parseTrashEntryKey(record.key);
      const entry = decodeOr(run, record, trashEntryCodec.decode);
      entryCount++;
      if (entry !== null && run.kv.get(keys.expiryKey(entry.expiresMs, id)) === null) run.report("trash", id.ino, "an entry never expires");
    }
  }
  for await (const page of pagesIn(run.kv, keys.expiryRange)) {
    for (const { expiresMs, id } of page.map(({ key }) => keys.parseExpiryKey(key))) {
      if (recordAt(run, keys.trashEntryKey(id), trashEntryCodec.decode)?.expiresMs !== expiresMs)
        run.report("trash", id.ino, "a time of expiry belongs to no entry");
    }
  }
  return entryCount;
}

function checkHold(run: CheckRun, ino: InodeNumber, hold: TrashHold, entryCount: number): void {
  const inode = recordAt(run, keys.inodeKey(ino), decodeInode);
  if (hold.entryCount !== entryCount) run.report("trash", ino, `the inode counts ${hold.entryCount} entries, but has ${entryCount}`);
  if (inode === null) run.report("trash", ino, "is in the trash, but has no inode");
  else if (inode.nlink > 0 && hold.heldBytes > 0) run.report("trash", ino, "has links, but its bytes count for the trash");
}

/** Returns the bytes that the holds of this pass count. */
async function checkHolds(run: CheckRun, isMine: (ino: number) => boolean): Promise<number> {
  const counts = new Map<number, number>();
  for await (const page of pagesOf(run.kv, "u"))
    for (const { ino } of page.map(({ key }) => keys.parseTrashEntryKey(key))) if (isMine(ino)) counts.set(ino, (counts.get(ino) ?? 0) + 1);
  let heldBytes = 0;
  for await (const page of pagesOf(run.kv, "t")) {
    for (const record of page) {
      const ino = keys.parseNumberKey(record.key) as InodeNumber;
      const hold = isMine(ino) ? decodeOr(run, record, trashHoldCodec.decode) : null;
      if (hold !== null) checkHold(run, ino, hold, counts.get(ino) ?? 0);
      heldBytes += hold?.heldBytes ?? 0;
      counts.delete(ino);
    }
  }
  for (const ino of counts.keys()) run.report("trash", ino, "has entries, but the trash does not hold it");
  return heldBytes;
}

async function checkShares(run: CheckRun): Promise<void> {
  const none: TrashSums = { entryCount: 0, heldBytes: 0 };
  const differences = new Map<string, TrashSums>();
  const add = (account: Account, sums: TrashSums, sign: number): void => {
    const { entryCount, heldBytes } = differences.get(accountName(account)) ?? none;
    differences.set(accountName(account), {
      entryCount: entryCount + sign * sums.entryCount,
      heldBytes: heldBytes + sign * sums.heldBytes,
    });
  };
  // Another pass reports holds that cannot be read.
  const quiet = { ...run, report: (): void => undefined };
  for await (const page of pagesOf(run.kv, "t"))
    for (const hold of page.flatMap((record) => decodeOr(quiet, record, trashHoldCodec.decode) ?? []))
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

export async function checkTrash(run: CheckRun): Promise<void> {
  await checkShares(run);
  recordAt(run, keys.restoreJobsKey, restoreJobsCodec.decode);
  recordAt(run, keys.trashSettingsKey, trashSettingsCodec.decode);
  const counted = { entryCount: await checkExpiries(run), heldBytes: 0 };
  const passes = Math.max(1, Math.ceil(counted.entryCount / run.limits.inodesPerPass));
  for (let pass = 0; pass < passes; pass++)
    counted.heldBytes += await checkHolds(run, (ino) => Math.floor(ino / shardKeyCount) % passes === pass);
  const stored = recordAt(run, keys.trashSumsKey, trashSumsCodec.decode);
  for (const name of Object.keys(counted) as (keyof TrashSums)[]) {
    const sum = stored?.[name] ?? 0;
    if (sum !== counted[name]) run.report("trash", name, `the sum is ${sum}, but a recount gives ${counted[name]}`);
  }
}
