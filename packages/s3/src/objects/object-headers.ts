/** How responses show an object. */
import type { Time } from "@cfs/vfs";
import { checksumHeader } from "../http/checksums.ts";
import type { Checksum } from "../http/checksums.ts";
import type { StoredObject } from "../store/stored-object.ts";

export type Headers = Record<string, string | undefined>;

/** The end of the year 9999. A mount can set times that no HTTP date or `Date` can hold. */
const secMax = 253_402_300_799;

/** In whole seconds, as at AWS: clients compare the time of a listing with that of a header. */
export function dateOf({ sec }: Time): Date {
  return new Date(Math.min(secMax, Math.max(0, sec)) * 1000);
}

export function checksumTypeOf({ value }: Checksum): string {
  return value.includes("-") ? "COMPOSITE" : "FULL_OBJECT";
}

export function checksumHeaders(checksum: Checksum | null): Headers {
  return checksum === null ? {} : { [checksumHeader(checksum.algorithm)]: checksum.value, "x-amz-checksum-type": checksumTypeOf(checksum) };
}

export function checksumElements(checksum: Checksum | null): Headers {
  return checksum === null ? {} : { [`Checksum${checksum.algorithm}`]: checksum.value, ChecksumType: checksumTypeOf(checksum) };
}

export function versionHeader({ versionId }: Pick<StoredObject, "versionId">): Headers {
  return { "x-amz-version-id": versionId ?? undefined };
}

/** As at AWS, a write does not report the version "null" that it has made. */
export function newVersionHeader({ versionId }: Pick<StoredObject, "versionId">): Headers {
  return versionId === "null" ? {} : versionHeader({ versionId });
}
