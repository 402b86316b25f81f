/** The part of a `Remote` that is about quotas. Its calls are made only after the first news. */
import type { InodeNumber } from "@cfs/core";
import type { Account, CreditAnswer, CreditWish, QuotaNews, QuotaReport, TreePlace } from "@cfs/namespace";

export interface FoundPlace {
  readonly place: TreePlace;
  /** Of the range that was asked for. */
  readonly unallocatedBytes: number;
  /** Another session may have it open. Complete only while this one has the lease to write. */
  readonly isOpenElsewhere?: true;
}

export interface QuotaRemote {
  /** Each message gives another object, also after a reconnect. */
  readonly quotaNews: QuotaNews | null;
  /** Without a range it passes the commands on their way, so a new inode can give null. */
  fetchPlace(ino: InodeNumber, offsetBytes: number, lengthBytes: number): Promise<FoundPlace | null>;
  /** Null for an account without a quota. It passes the commands on their way. */
  askCredit(wishes: readonly CreditWish[]): Promise<readonly (CreditAnswer | null)[]>;
  /** Leaves out the accounts without a quota. It passes the commands on their way. */
  fetchQuotas(accounts: readonly Account[]): Promise<readonly QuotaReport[]>;
  /** For the message that names a directory whose quota is used up. */
  fetchPath?(ino: InodeNumber): Promise<string | null>;
}

const noQuotas: QuotaRemote = {
  quotaNews: null,
  fetchPlace: () => Promise.resolve(null),
  askCredit: (wishes) => Promise.resolve(wishes.map(() => null)),
  fetchQuotas: () => Promise.resolve([]),
};

/** A remote has all of these calls, or none. */
export function quotasOf(remote: Partial<QuotaRemote>): QuotaRemote {
  return remote.askCredit === undefined ? noQuotas : (remote as QuotaRemote);
}
