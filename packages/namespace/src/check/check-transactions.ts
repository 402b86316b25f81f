/**
 * Every transaction over several shards was finished everywhere. The server does so by itself; who
 * still finds one has found a fault.
 */
import { transactionsKey } from "../format/keys.ts";
import { bookCodec } from "../transaction/transaction-format.ts";
import { transactionText } from "../transaction/transactions.ts";
import type { CheckRun } from "./check.ts";
import { decodeOr } from "./stream.ts";

export function checkTransactions(run: CheckRun): void {
  const bytes = run.kv.get(transactionsKey);
  const book = bytes === null ? null : decodeOr(run, { key: transactionsKey, value: bytes }, bookCodec.decode);
  for (const { id, locks } of book?.prepared ?? [])
    run.report("transaction", transactionText(id), `is prepared and was not finished; it locks ${locks.length} inodes`);
  for (const { id, participants } of book?.decisions ?? [])
    run.report("transaction", transactionText(id), `was decided, and shards ${participants.join(", ")} may not have finished it`);
}
