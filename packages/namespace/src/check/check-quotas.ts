/** The usage of each tree, user and group equals a recount, and their records can be read. */
import * as keys from "../format/keys.ts";
import { decodeInode } from "../format/record-format.ts";
import { chargedBytes } from "../quotas/charges.ts";
import { amountCodec, quotaCodec } from "../quotas/quota-format.ts";
import { accountKinds, accountName, noAmount } from "../quotas/quota-records.ts";
import type { Account, Amount } from "../quotas/quota-records.ts";
import type { Inode } from "../state/records.ts";
import { treeCodec, treeWalkCodec } from "../trees/tree-format.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr, eachRecord, pagesIn, pagesOf } from "./stream.ts";
import type { Stage } from "./stream.ts";

type Counted = Map<string, { readonly account: Account; bytes: number; inodes: number }>;

function accountsOf({ tree, isOwnerCharged, uid, gid }: Inode): Account[] {
  const accounts: Account[] = tree === undefined ? [] : [{ kind: "directory", id: tree }];
  if (isOwnerCharged === true) accounts.push({ kind: "user", id: uid }, { kind: "group", id: gid });
  return accounts;
}

function addAmount({ terms }: CheckRun, { kind, id }: Account, bytes: number, inodes: number): void {
  terms.quotas.add(id, accountKinds.indexOf(kind), 0, bytes);
  terms.quotas.add(id, accountKinds.indexOf(kind), 1, inodes);
}

export function addCharges(run: CheckRun, inode: Inode): void {
  for (const account of accountsOf(inode)) addAmount(run, account, chargedBytes(inode), 1);
}

export const quotaStages: readonly Stage[] = [
  eachRecord(keys.quotaRange, (run, record) => decodeOr(run, record, quotaCodec.decode)),
  eachRecord(keys.treeRange, (run, record) => decodeOr(run, record, treeCodec.decode)),
  eachRecord(keys.treeWalkRange, (run, record) => decodeOr(run, record, treeWalkCodec.decode)),
  eachRecord(keys.quotaUsageRange, (run, record) => {
    const [account, stored] = [keys.parseQuotaUsageKey(record.key), decodeOr(run, record, amountCodec.decode)];
    if (account !== null && stored !== null) addAmount(run, account, -stored.bytes, -stored.inodes);
  }),
];

async function recount(run: CheckRun): Promise<Counted> {
  const counted: Counted = new Map();
  for await (const page of pagesOf(run.kv, "I")) {
    for (const inode of page.map((entry) => decodeOr(run, entry, decodeInode))) {
      if (inode === null || (inode.nlink === 0 && run.kv.get(keys.orphanKey(inode.ino)) === null)) continue;
      for (const account of accountsOf(inode)) {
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

export async function lookAtQuotas(run: CheckRun): Promise<void> {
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
