/** Joins the operations of all folders. The gateway and the tests serve this one list. */
import type { Clock, Logger, Random } from "@cfs/core";
import { bucketFeatures } from "./bucket-features.ts";
import { bucketOperations } from "./buckets/bucket-operations.ts";
import type { Drives } from "./buckets/encryption.ts";
import { ObjectKeys } from "./encryption/object-keys.ts";
import type { ObjectKeysParts } from "./encryption/object-keys.ts";
import type { Interceptor, Operation } from "./http/operation.ts";
import { listingOperations } from "./listing/list-objects.ts";
import { multipartOperations } from "./multipart/multipart-operations.ts";
import { objectOperations } from "./objects/object-operations.ts";
import type { Background } from "./rules/bucket-jobs.ts";
import { Store } from "./store/store.ts";

export interface ServiceParts extends ObjectKeysParts {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The region that the gateway reports. Signatures may name any. */
  readonly region: string;
  /** Without it no lifecycle rule is applied, and there are no targets for notifications. */
  readonly background?: Background;
  /** Without it the drives count as plain. */
  readonly drives?: Drives;
}

export interface S3Service {
  readonly operations: readonly Operation[];
  /** The first one is the outermost. */
  readonly interceptors: readonly Interceptor[];
  /** Ends background work and releases what is cached. Call it after the last request. */
  close(): Promise<void>;
}

export function s3Service(parts: ServiceParts): S3Service {
  const owner = new AsyncDisposableStack();
  const store = new Store(new ObjectKeys(parts));
  const features = owner.adopt(bucketFeatures(store, parts), (made) => made.close());
  const operations: Operation[] = [...bucketOperations(store, parts.region), ...objectOperations(store)];
  operations.push(...listingOperations(store), ...multipartOperations({ ...parts, store }), ...features.operations);
  return { operations, interceptors: features.interceptors, close: () => owner.disposeAsync() };
}
