/**
 * The keys with which S3 gateways encrypt objects for `aws:kms`: records, rules and binary form.
 *
 *     named key   | name | tenant id | disabled 1 | created v | count v | id, sealed secret | … |
 *
 * Invariant: a version ends only with its whole key, after that was disabled. A key outlives its
 * tenant and goes into the tier, as the files do that it has encrypted.
 */
import type { ByteReader, ByteWriter } from "@cfs/core";
import { readList } from "../format/record-codec.ts";
import { done, fail } from "../outcome.ts";
import type { Outcome } from "../state/state.ts";
import { readOptional } from "./field-format.ts";

export interface NamedKeyRecord {
  readonly name: string;
  /** Empty without a tenant. */
  readonly tenantId: string;
  readonly isDisabled: boolean;
  readonly createdSec: number;
  /** The last one encrypts new objects. Only nodes interpret `sealed`. */
  readonly versions: readonly { readonly id: string; readonly sealed: string }[];
}

export interface NamedKeyChange {
  readonly kind: "setNamedKey";
  /** Without versions it is removed. */
  readonly key: NamedKeyRecord;
}

/** The first version with named keys, and with encrypted objects. */
export const rulesWithNamedKeys: number = 11;
/** Of all keys together. The whole book is one record. */
export const keyVersionsMax: number = 2_000;

export function namedKeyPlace({ tenantId, name }: Pick<NamedKeyRecord, "tenantId" | "name">): string {
  return `${tenantId}/${name}`;
}

export function judgeNamedKey(keys: ReadonlyMap<string, NamedKeyRecord>, key: NamedKeyRecord): Outcome {
  const old = keys.get(namedKeyPlace(key));
  if (key.versions.length === 0) return old === undefined ? fail("NOT_FOUND") : old.isDisabled ? done : fail("BUSY");
  // Its sender has not seen a change that was still on its way.
  if (old?.versions.some(({ id }) => key.versions.every((version) => version.id !== id))) return fail("BUSY");
  const otherCount = [...keys.values()].reduce((sum, one) => sum + (one === old ? 0 : one.versions.length), 0);
  return otherCount + key.versions.length > keyVersionsMax ? fail("NO_SPACE") : done;
}

export function setNamedKey(keys: Map<string, NamedKeyRecord>, key: NamedKeyRecord): void {
  if (key.versions.length === 0) keys.delete(namedKeyPlace(key));
  else keys.set(namedKeyPlace(key), key);
}

export function writeNamedKey(writer: ByteWriter, { name, tenantId, isDisabled, createdSec, versions }: NamedKeyRecord): void {
  writer.utf8(name).utf8(tenantId).u8(Number(isDisabled)).varint(createdSec).varint(versions.length);
  for (const { id, sealed } of versions) writer.utf8(id).utf8(sealed);
}

export function readNamedKey(reader: ByteReader): NamedKeyRecord {
  return {
    name: reader.utf8(),
    tenantId: reader.utf8(),
    isDisabled: readOptional(reader, () => true) ?? false,
    createdSec: reader.varint(),
    versions: readList(reader, reader.varint(), () => ({ id: reader.utf8(), sealed: reader.utf8() })),
  };
}
