/**
 * The public types for a user's own store of `cfs gateway nfs`. A store keeps bytes. The gateway
 * has all rules of the file system, and the checksums of the content.
 *
 * Invariant: later releases add only optional members. The npm package ships this file as its
 * declarations, so it imports nothing.
 */

type Answer<Value> = Value | Promise<Value>;

/** The default export of the module. */
export type OpenStore = (settings: StoreSettings) => Answer<Store>;

export interface StoreSettings {
  /** The key `options` of the store in the configuration. */
  readonly options: Readonly<Record<string, unknown>>;
  /** That of the configuration file, for relative paths. */
  readonly directory: string;
}

/** It has `content`, `openMetadata`, or both. */
export interface Store {
  readonly content?: ContentStore | undefined;
  /**
   * Each tree has its own records, and none at first. This call, or the opening of the store, must
   * fail while another gateway has the tree. The lock must end with its process.
   */
  openMetadata?(tree: string): Answer<MetadataStore>;
  /** The gateway asks each second. Default: no limit. */
  freeBytes?(): Answer<number>;
  /** Also ends the locks on its trees. */
  close?(): Answer<void>;
}

/** Objects with keys of the form FOLDER/NAME. Several calls can run at a time. */
export interface ContentStore {
  /** Returns when the object is durable. It replaces an old one. The store may keep `bytes`. */
  put(key: string, bytes: Uint8Array): Answer<void>;
  /** Null if the object does not exist. The range ends where the object ends. */
  get(key: string, offsetBytes: number, lengthBytes: number): Answer<Uint8Array | null>;
  /** Succeeds also if the object does not exist. */
  delete(key: string): Answer<void>;
  /** The whole keys that begin with "FOLDER/", in any order. */
  list(prefix: string): Iterable<string> | AsyncIterable<string>;
}

export interface StoredRecord<Value = Uint8Array> {
  readonly key: Uint8Array;
  /** It can be empty. */
  readonly value: Value;
}

/** One call runs at a time. */
export interface MetadataStore {
  /** All records, in any order. The gateway calls it once, and keeps them in memory. */
  load(): Iterable<StoredRecord> | AsyncIterable<StoredRecord>;
  /**
   * Returns when the changes are durable. A crash leaves all of them or none. Null deletes a
   * record, and no key comes twice. After a failure the gateway repeats the call, unless the error
   * has the code "EBUSY": that says that the lock is lost, and stops the gateway.
   */
  commit(changes: readonly StoredRecord<Uint8Array | null>[]): Answer<void>;
}
