/**
 * The access keys of S3 gateways. They are part of the trust book, so one entry of the log ends a
 * tenant with its keys.
 *
 * Invariants: a key never changes, and names only a tenant that exists. The secret is sealed.
 */

export interface AccessKeyRecord {
  /** What a client sends: 20 capitals and digits. */
  readonly id: string;
  /** For people. */
  readonly name: string;
  readonly uid: number;
  readonly gid: number;
  readonly groups: readonly number[];
  /** Empty without a tenant. */
  readonly tenantId: string;
  readonly isReadOnly: boolean;
  readonly createdSec: number;
  /** Only nodes interpret it (access-key-seal.ts in trust). */
  readonly sealed: string;
}

/** The whole book is one record, and a gateway gets all keys in one message. */
export const accessKeysMax: number = 5_000;

export type AccessKeyChange =
  | { readonly kind: "addKey"; readonly key: AccessKeyRecord }
  | { readonly kind: "dropKey"; readonly id: string };
