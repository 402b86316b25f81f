/**
 * The part of a token that makes the cluster give the secret of the authority to the new server
 * (docs/adr/0033-setup.md). Only who has that secret can make one.
 *
 *     | end, in seconds since 1970, 6 | proof 20 |
 *
 * The proof is derived from the secret of the authority, for one token and its end. The secret may
 * be a passphrase, so a guess costs as much as one at the sealed key.
 */
import { timingSafeEqual } from "node:crypto";
import { secretHash, voucherBytes } from "./join-token.ts";
import { deriveKey } from "./sealed-key.ts";

const endBytes = 6;

export function makeVoucher(authoritySecret: string, tokenSecret: Uint8Array, untilSec: number): Uint8Array {
  const voucher = Buffer.alloc(voucherBytes);
  voucher.writeUIntBE(untilSec, 0, endBytes);
  deriveKey(authoritySecret, Buffer.from(`cfs voucher ${secretHash(tokenSecret)} ${untilSec}`)).copy(voucher, endBytes);
  return Uint8Array.from(voucher);
}

/** The end counts also for a token that a hostile node has written into the log again. */
export function isGoodVoucher(voucher: Uint8Array, authoritySecret: string, tokenSecret: Uint8Array, nowSec: number): boolean {
  if (voucher.length !== voucherBytes) return false;
  const untilSec = Buffer.from(voucher).readUIntBE(0, endBytes);
  return nowSec <= untilSec && timingSafeEqual(voucher, makeVoucher(authoritySecret, tokenSecret, untilSec));
}
