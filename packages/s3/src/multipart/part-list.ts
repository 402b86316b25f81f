/**
 * Checks the list of CompleteMultipartUpload, and derives the ETag and the checksum from it. Pure.
 */
import { createHash } from "node:crypto";
import { checksumAlgorithms, checksumIn, combinedCrc, compositeChecksum, isCrc, parseAlgorithm, startChecksum } from "../http/checksums.ts";
import type { Checksum, ChecksumAlgorithm } from "../http/checksums.ts";
import { S3Error } from "../http/s3-error.ts";
import type { StoredObject } from "../store/stored-object.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import type { XmlNode } from "../xml/xml-reader.ts";
import { partNumberMax } from "./parts.ts";
import { checksumTypes } from "./upload-record.ts";
import type { ChecksumPlan } from "./upload-record.ts";

/** Of each part but the last, as at AWS. */
export const partBytesMin: number = 5 << 20;

export interface NamedPart {
  readonly number: number;
  /** Without quotes. */
  readonly etag: string;
  readonly checksums: readonly Checksum[];
}

type Headers = ReadonlyMap<string, string>;

export function checksumXml(checksum: Checksum | null): XmlContent {
  return checksum === null ? {} : { [`Checksum${checksum.algorithm}`]: checksum.value };
}

function planOf(algorithm: ChecksumAlgorithm, text: string): ChecksumPlan {
  const type = checksumTypes.find((each) => each === text.toUpperCase());
  if (type === undefined) throw new S3Error("InvalidRequest", `x-amz-checksum-type must be ${checksumTypes.join(" or ")}.`);
  if (type === "COMPOSITE" ? algorithm === "CRC64NVME" : !isCrc(algorithm))
    throw new S3Error("InvalidRequest", `The ${type} checksum type cannot be used with the ${algorithm} checksum algorithm.`);
  return { algorithm, type };
}

/** From the headers of CreateMultipartUpload. */
export function checksumPlanOf(headers: Headers): ChecksumPlan | null {
  const [name, type] = [headers.get("x-amz-checksum-algorithm"), headers.get("x-amz-checksum-type")];
  if (name === undefined && type === undefined) return null;
  if (name === undefined) throw new S3Error("InvalidRequest", "x-amz-checksum-type needs the header x-amz-checksum-algorithm.");
  const algorithm = parseAlgorithm(name);
  return planOf(algorithm, type ?? (algorithm === "CRC64NVME" ? "FULL_OBJECT" : "COMPOSITE"));
}

export function namedPartsOf(root: XmlNode): NamedPart[] {
  const nodes = root.only("Part").children("Part");
  if (nodes.length > partNumberMax) throw new S3Error("MalformedXML", `The list must have at most ${partNumberMax} parts.`);
  let before = 0;
  return nodes.map((node) => {
    // Some clients send back all that ListParts has told them.
    node.only("PartNumber", "ETag", "Size", "LastModified", ...checksumAlgorithms.map((algorithm) => `Checksum${algorithm}`));
    const number = node.integer("PartNumber");
    if (number === null) throw new S3Error("MalformedXML", "A part has no PartNumber.");
    if (number < 1 || number > partNumberMax)
      throw new S3Error("InvalidArgument", `A part number is 1 to ${partNumberMax}, not ${number}.`);
    if (number <= before) throw new S3Error("InvalidPartOrder", "The list of parts must be in ascending order of their numbers.");
    before = number;
    const checksums = checksumAlgorithms.map((algorithm) => ({ algorithm, value: node.text(`Checksum${algorithm}`)?.trim() ?? "" }));
    return { number, etag: node.requiredText("ETag").trim().replaceAll('"', ""), checksums: checksums.filter(({ value }) => value !== "") };
  });
}

export function invalidPart({ number, etag }: NamedPart, problem: string): S3Error {
  return new S3Error("InvalidPart", `Part ${number} ${problem}.`, { fields: { PartNumber: number, ETag: etag } });
}

/** The stored parts that the list names, in its order. */
export function chosenParts(named: readonly NamedPart[], stored: ReadonlyMap<number, StoredObject>): StoredObject[] {
  // Registries store an empty blob so. With stored parts, an empty list is a mistake that loses
  // them.
  if (named.length === 0 && stored.size > 0) throw new S3Error("MalformedXML", "The upload has parts, and the list names none of them.");
  const parts = named.map((one) => {
    const part = stored.get(one.number);
    if (part?.etag !== one.etag) throw invalidPart(one, "was not uploaded, or has another ETag");
    const wrong = one.checksums.find(({ algorithm, value }) => algorithm !== part.checksum?.algorithm || value !== part.checksum.value);
    if (wrong !== undefined) throw invalidPart(one, `was not uploaded with this ${wrong.algorithm} checksum`);
    return part;
  });
  for (const [index, { sizeBytes, etag }] of parts.slice(0, -1).entries()) {
    if (sizeBytes >= partBytesMin) continue;
    const fields = { ProposedSize: sizeBytes, MinSizeAllowed: partBytesMin, PartNumber: named[index]?.number ?? 0, ETag: etag };
    throw new S3Error("EntityTooSmall", "Each part but the last must have at least 5 MiB.", { fields });
  }
  return parts;
}

export function etagOfParts(parts: readonly { readonly etag: string }[]): string {
  const md5 = createHash("md5");
  for (const { etag } of parts) md5.update(etag, "hex");
  return md5.digest("hex") + (parts.length === 0 ? "" : `-${parts.length}`);
}

/** An upload that began without a plan can still have the checksum that its last request names. */
function finalPlanOf(plan: ChecksumPlan | null, claimed: Checksum | null, type: string | undefined): ChecksumPlan | null {
  if (plan === null) {
    const isWhole = claimed !== null && isCrc(claimed.algorithm) && !claimed.value.includes("-");
    return claimed && planOf(claimed.algorithm, type ?? (isWhole ? "FULL_OBJECT" : "COMPOSITE"));
  }
  if ((claimed?.algorithm ?? plan.algorithm) === plan.algorithm && (type?.toUpperCase() ?? plan.type) === plan.type) return plan;
  throw new S3Error("InvalidRequest", `The upload began with a ${plan.type} checksum of the algorithm ${plan.algorithm}.`);
}

/** It also checks what the headers say about the whole object. */
export function checksumOfParts(parts: readonly StoredObject[], begun: ChecksumPlan | null, headers: Headers): Checksum | null {
  const sizeBytes = parts.reduce((sum, part) => sum + part.sizeBytes, 0);
  if ((headers.get("x-amz-mp-object-size") ?? String(sizeBytes)) !== String(sizeBytes))
    throw new S3Error("InvalidRequest", `x-amz-mp-object-size does not match the parts, which have ${sizeBytes} bytes.`);
  const claimed = checksumIn(headers);
  const plan = finalPlanOf(begun, claimed, headers.get("x-amz-checksum-type"));
  if (plan === null) return null;
  const { algorithm, type } = plan;
  if (parts.length === 0) {
    const value = startChecksum(algorithm).digest().toString("base64");
    if (claimed === null || [value, `${value}-0`].includes(claimed.value)) return { algorithm, value };
    throw new S3Error("BadDigest", `The ${algorithm} that you specified is not the checksum of an empty object.`);
  }
  const sums = parts.map((part) => {
    if (part.checksum?.algorithm === algorithm) return { value: part.checksum.value, sizeBytes: part.sizeBytes };
    throw new S3Error("InvalidRequest", `Not all parts were uploaded with a ${algorithm} checksum.`);
  });
  const values = sums.map(({ value }) => value);
  const bare = type === "FULL_OBJECT" && isCrc(algorithm) ? combinedCrc(algorithm, sums) : compositeChecksum(algorithm, values);
  const value = type === "COMPOSITE" ? `${bare}-${parts.length}` : bare;
  if (claimed !== null && claimed.value !== value && claimed.value !== bare)
    throw new S3Error("BadDigest", `The ${algorithm} that you specified does not match the checksum of the parts.`);
  return { algorithm, value };
}
