/** The checksums of the S3 API. Clients send them as big-endian bytes in base64. */
import { createHash } from "node:crypto";
import { crc32 } from "node:zlib";
import { extendCrc32c, extendCrc64Nvme } from "@cfs/native";
import { S3Error } from "./s3-error.ts";

export const checksumAlgorithms = ["CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256"] as const;
export type ChecksumAlgorithm = (typeof checksumAlgorithms)[number];
export type CrcAlgorithm = Extract<ChecksumAlgorithm, `CRC${string}`>;

export interface Checksum {
  readonly algorithm: ChecksumAlgorithm;
  /** In base64. */
  readonly value: string;
}

export interface RunningChecksum {
  update(bytes: Uint8Array): unknown;
  digest(): Buffer;
}

const digestBytes: Readonly<Record<ChecksumAlgorithm, number>> = { CRC32: 4, CRC32C: 4, CRC64NVME: 8, SHA1: 20, SHA256: 32 };
/** With the lowest power in the highest bit. */
const polynomials: Readonly<Record<CrcAlgorithm, bigint>> = { CRC32: 0xedb88320n, CRC32C: 0x82f63b78n, CRC64NVME: 0x9a6c9329ac4bc9b5n };

export function checksumHeader(algorithm: ChecksumAlgorithm): string {
  return `x-amz-checksum-${algorithm.toLowerCase()}`;
}

export const algorithmByHeader: ReadonlyMap<string, ChecksumAlgorithm> = new Map(
  checksumAlgorithms.map((algorithm) => [checksumHeader(algorithm), algorithm]),
);

export function isCrc(algorithm: ChecksumAlgorithm): algorithm is CrcAlgorithm {
  return algorithm in polynomials;
}

export function parseAlgorithm(text: string): ChecksumAlgorithm {
  const algorithm = checksumAlgorithms.find((each) => each === text.toUpperCase());
  if (algorithm !== undefined) return algorithm;
  throw new S3Error("InvalidRequest", `The checksum algorithm "${text}" is not supported. Use one of ${checksumAlgorithms.join(", ")}.`);
}

/** Whether the text is the one way to write so many bytes in base64. */
export function isBase64Of(text: string, sizeBytes: number): boolean {
  const bytes = Buffer.from(text, "base64");
  return bytes.length === sizeBytes && bytes.toString("base64") === text;
}

export function parseChecksum(algorithm: ChecksumAlgorithm, value: string): Checksum {
  if (isBase64Of(value, digestBytes[algorithm])) return { algorithm, value };
  throw new S3Error("InvalidRequest", `Value for ${checksumHeader(algorithm)} header is invalid.`);
}

/**
 * The one checksum header. Its value is not checked, because that of a whole upload has a suffix.
 */
export function checksumIn(headers: ReadonlyMap<string, string>): Checksum | null {
  let found: Checksum | null = null;
  for (const [header, algorithm] of algorithmByHeader) {
    const value = headers.get(header);
    if (value === undefined) continue;
    if (found !== null) throw new S3Error("InvalidRequest", "Expecting a single x-amz-checksum- header.");
    found = { algorithm, value };
  }
  return found;
}

function bytesOfCrc(algorithm: CrcAlgorithm, crc: bigint | number): Buffer {
  return Buffer.from(crc.toString(16).padStart(2 * digestBytes[algorithm], "0"), "hex");
}

function runningCrc<T extends bigint | number>(
  algorithm: CrcAlgorithm,
  zero: T,
  extend: (bytes: Uint8Array, crc: T) => T,
): RunningChecksum {
  let crc = zero;
  return { update: (bytes) => (crc = bytes.length === 0 ? crc : extend(bytes, crc)), digest: () => bytesOfCrc(algorithm, crc) };
}

export function startChecksum(algorithm: ChecksumAlgorithm): RunningChecksum {
  if (algorithm === "CRC32") return runningCrc<number>(algorithm, 0, crc32);
  if (algorithm === "CRC32C") return runningCrc<number>(algorithm, 0, extendCrc32c);
  if (algorithm === "CRC64NVME") return runningCrc<bigint>(algorithm, 0n, extendCrc64Nvme);
  return createHash(algorithm);
}

/**
 * The CRC of the parts one after the other, from their CRCs alone. Appending n bytes multiplies a
 * CRC by x^(8n) modulo the polynomial.
 */
export function combinedCrc(algorithm: CrcAlgorithm, parts: readonly { readonly value: string; readonly sizeBytes: number }[]): string {
  const polynomial = polynomials[algorithm];
  const one = 1n << BigInt(8 * digestBytes[algorithm] - 1);
  const times = (left: bigint, right: bigint): bigint => {
    let [product, shifted] = [0n, right];
    for (let bit = one; bit > 0n; bit >>= 1n) {
      if ((left & bit) !== 0n) product ^= shifted;
      shifted = (shifted >> 1n) ^ ((shifted & 1n) === 0n ? 0n : polynomial);
    }
    return product;
  };
  const factors = new Map<number, bigint>([
    [0, one],
    [1, one >> 8n],
  ]);
  const factorOf = (sizeBytes: number): bigint => {
    const known = factors.get(sizeBytes);
    if (known !== undefined) return known;
    const half = factorOf(Math.floor(sizeBytes / 2));
    const factor = sizeBytes % 2 === 0 ? times(half, half) : times(times(half, half), one >> 8n);
    factors.set(sizeBytes, factor);
    return factor;
  };
  let crc = 0n;
  for (const { value, sizeBytes } of parts)
    crc = times(crc, factorOf(sizeBytes)) ^ BigInt(`0x0${Buffer.from(value, "base64").toString("hex")}`);
  return bytesOfCrc(algorithm, crc).toString("base64");
}

/** The checksum of the parts' checksums, without the suffix that gives their number. */
export function compositeChecksum(algorithm: ChecksumAlgorithm, values: readonly string[]): string {
  const running = startChecksum(algorithm);
  for (const value of values) running.update(Buffer.from(value, "base64"));
  return running.digest().toString("base64");
}
