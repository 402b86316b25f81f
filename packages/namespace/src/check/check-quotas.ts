/** The usage of each tree, user and group equals a recount, and their records can be read. */
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { chargedBytes } from "../quotas/charges.ts";
import { amountCodec, quotaCodec } from "../quotas/quota-format.ts";
import { accountName, noAmount } from "../quotas/quota-records.ts";
import type { Account, Amount } from "../quotas/quota-records.ts";
import { treeCodec, treeWalkCodec } from "../trees/tree-format.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, pagesIn, pagesOf } from "./stream.ts";

type Counted = Map<string, { readonly account: Account; bytes: number; inodes: number }>;

async function recount(run: CheckRun): Promise<Counted> {
  const counted: Counted = new Map();
  // Other passes report inodes that cannot be read.
  const quiet = { ...run, report: (): void => undefined };
  for await (const page of pagesOf(run.kv, "I")) {
    for (const inode of page.map((entry) => decodeOr(quiet, entry, decodeInode))) {
      if (inode === null || (inode.nlink === 0 && run.kv.get(keys.orphanKey(inode.ino)) === null)) continue;
      const accounts: Account[] = inode.tree === undefined ? [] : [{ kind: "directory", id: inode.tree }];
      if (inode.isOwnerCharged === true) accounts.push({ kind: "user", id: inode.uid }, { kind: "group", id: inode.gid });
      for (const account of accounts) {
        const { bytes, inodes } = counted.get(accountName(account)) ?? noAmount;
        counted.set(accountName(account), { account, bytes: bytes + chargedBytes(inode), inodes: inodes + 1 });
      }
    }
  }
  return counted;
}

function compare(run: CheckRun, account: Account, stored: Amount, right: Amount): void {
  const difference = { bytes: right.bytes - stored.bytes, inodes: right.inodes - stored.inodes };
  if (difference.bytes === 0 && difference.inodes === 0) return;
  const message = `the sums are ${stored.bytes} bytes in ${stored.inodes} inodes, but a recount gives ${right.bytes} in ${right.inodes}`;
  run.report("quota", accountName(account), message, { kind: "quota", account, difference });
}

export async function checkQuotas(run: CheckRun): Promise<void> {
  const lists = [
    [keys.quotaRange, quotaCodec],
    [keys.treeRange, treeCodec],
    [keys.treeWalkRange, treeWalkCodec],
  ] as const;
  for (const [range, { decode }] of lists)
    for await (const page of pagesIn(run.kv, range)) for (const record of page) decodeOr<unknown>(run, record, decode);
  const isUsed = run.kv.get(keys.treesHeadKey) !== null || run.kv.get(keys.ownerCountKey) !== null;
  const counted: Counted = isUsed ? await recount(run) : new Map();
  for await (const page of pagesIn(run.kv, keys.quotaUsageRange)) {
    for (const record of page) {
      const [account, stored] = [keys.parseQuotaUsageKey(record.key), decodeOr(run, record, amountCodec.decode)];
      if (account === null) continue;
      if (stored !== null) compare(run, account, stored, counted.get(accountName(account)) ?? noAmount);
      counted.delete(accountName(account));
    }
  }
  for (const right of counted.values()) compare(run, right.account, noAmount, right);
}
