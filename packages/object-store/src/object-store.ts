/**
 * The port through which cfs reaches an object store.
 *
 * A key has parts with "/" between them. No key may be the parent of another one. Every failure is
 * a CfsError. UNREACHABLE means that another attempt can succeed, and that the request may have
 * taken effect.
 */
import { CfsError } from "@cfs/core";

export interface ByteRange {
  readonly offsetBytes: number;
  /** At least 1. */
  readonly lengthBytes: number;
}

export interface ListedObject {
  readonly key: string;
  readonly sizeBytes: number;
}

export interface ObjectStore {
  /** Names the store in messages. */
  readonly location: string;
  /**
   * Null if the object does not exist. A range ends where the object ends. The caller owns the
   * bytes.
   */
  get(key: string, range?: ByteRange): Promise<Uint8Array | null>;
  /**
   * Resolves when the object is durable. Readers see all of it or nothing. `bytes` is borrowed
   * until then.
   */
  put(key: string, bytes: Uint8Array): Promise<void>;
  /** Succeeds also if the object does not exist. */
  delete(key: string): Promise<void>;
  /** The objects whose keys begin with `prefix`, in no promised order. */
  list(prefix: string): AsyncIterable<ListedObject>;
  close(): void;
}

const keyLengthMax = 512;
const partPattern = /^[\w@=+-][\w@=+.-]{0,199}$/;

/** Allows only keys that mean the same in every store. */
export function checkKey(key: string): string {
  if (key.length <= keyLengthMax && key.split("/").every((part) => partPattern.test(part))) return key;
  throw new CfsError("INVALID", `${JSON.stringify(key)} is not a valid key of an object`);
}
