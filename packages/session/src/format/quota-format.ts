/**
 * What a mount asks about quotas, from session version 14 on. The replies are JSON.
 *
 *     place    | ino v | offset v | length v |
 *     credit   | count v | account | need | pending | left | wants more 1 | …
 *     quotas   | count v | account | …
 */
import type { ByteReader, ByteWriter, InodeNumber } from "@cfs/core";
import { CfsError } from "@cfs/core";
import { fileSizeMax, readAccount, readAmount, readList, writeAccount, writeAmount } from "@cfs/namespace";
import type { Account, CreditWish } from "@cfs/namespace";

/** Accounts in one request. With the longest paths, its reply stays below 1 MiB. */
export const quotaAccountsMax = 32;
export const creditWishesMax = 1024;

export type QuotaRequest =
  /** Where the inode lies, and how many bytes of the range are not allocated. */
  | { readonly kind: "place"; readonly ino: InodeNumber; readonly offsetBytes: number; readonly lengthBytes: number }
  | { readonly kind: "credit"; readonly wishes: readonly CreditWish[] }
  /** The server sets `within` itself: the quotas around this tree show only its usage. */
  | { readonly kind: "quotas"; readonly accounts: readonly Account[]; readonly within?: InodeNumber };

export function writeQuotaRequest(writer: ByteWriter, request: QuotaRequest): void {
  if (request.kind === "place") return void writer.varint(request.ino).varint(request.offsetBytes).varint(request.lengthBytes);
  writer.varint(request.kind === "credit" ? request.wishes.length : request.accounts.length);
  if (request.kind === "quotas") return request.accounts.forEach((account) => writeAccount(writer, account));
  for (const wish of request.wishes) {
    writeAccount(writer, wish);
    for (const amount of [wish.need, wish.pending, wish.left]) writeAmount(writer, amount);
    writer.u8(wish.wantsMore ? 1 : 0);
  }
}

function readWish(reader: ByteReader): CreditWish {
  const [account, need, pending, left] = [readAccount(reader), readAmount(reader), readAmount(reader), readAmount(reader)];
  return { ...account, need, pending, left, wantsMore: reader.u8() !== 0 };
}

export function readQuotaRequest(reader: ByteReader, kind: QuotaRequest["kind"]): QuotaRequest {
  if (kind === "place") {
    const request = { kind, ino: reader.varint() as InodeNumber, offsetBytes: reader.varint(), lengthBytes: reader.varint() };
    if (request.offsetBytes + request.lengthBytes > fileSizeMax) throw new CfsError("CORRUPT", "a range ends behind the largest file");
    return request;
  }
  const count = reader.varint();
  if (count > (kind === "credit" ? creditWishesMax : quotaAccountsMax)) throw new CfsError("CORRUPT", `a request names ${count} quotas`);
  return kind === "credit" ? { kind, wishes: readList(reader, count, readWish) } : { kind, accounts: readList(reader, count, readAccount) };
}

/** No command of the mount on its way changes the answer, or the mount has waited for those. */
export function isUnordered(request: { readonly kind: string; readonly lengthBytes?: number }): boolean {
  return request.kind === "credit" || request.kind === "quotas" || (request.kind === "place" && request.lengthBytes === 0);
}
