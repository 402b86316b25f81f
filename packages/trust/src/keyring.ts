/**
 * The authorities that a cluster trusts. The first one issues. There are two during a rotation.
 *
 * Each authority has a key for the gossip, so one rotation replaces both.
 */
import { createHash } from "node:crypto";
import { fingerprintOf } from "./certificates.ts";
import type { SealedKey } from "./sealed-key.ts";

export interface KeyringEntry {
  /** PEM. */
  readonly certificate: string;
  readonly key: SealedKey | null;
  /** 32 bytes, base64. */
  readonly gossipKey: string;
  /** Of two authorities, the one that was added last. */
  readonly isNew?: boolean;
  /** Nobody has its secret. Nodes keep their certificates, and the other one serves clients. */
  readonly isLost?: boolean;
}

export type Keyring = readonly [KeyringEntry, ...KeyringEntry[]];

/** 16 hex digits that name these certificates (PEM) in this order. */
export function keyringLabel(authorities: readonly string[]): string {
  return createHash("sha256").update(authorities.map(fingerprintOf).join()).digest("hex").slice(0, 16);
}
