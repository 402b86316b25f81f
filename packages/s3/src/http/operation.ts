/**
 * What an operation gets and returns. The server has normalised and authenticated the request, so
 * no operation looks at a URL, a signature or the framing of a body.
 */
import type { Awaitable } from "@cfs/vfs";
import type { S3Caller } from "../auth/caller.ts";
import type { RequestBody } from "./request-body.ts";
import type { OperationName } from "./routes.ts";

export interface S3Request {
  readonly id: string;
  /** A form upload arrives as PutObject, with its fields as headers. */
  readonly operation: OperationName;
  readonly method: string;
  /** Decoded, and without a slash. Empty for ListBuckets. The store checks the name. */
  readonly bucket: string;
  /** Decoded, well-formed, 1,024 bytes at most, and otherwise as sent. Empty without an object. */
  readonly key: string;
  /** Decoded. A parameter without a value has the empty text. */
  readonly query: ReadonlyMap<string, string>;
  /**
   * Names are in lower case, and values have one character for each byte. It includes the `x-amz-`
   * parameters of a presigned URL. `content-encoding` is without `aws-chunked`.
   */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: RequestBody;
  readonly caller: S3Caller;
  /** An interceptor sets it to admit a caller without a key. The server refuses all others. */
  readonly isPublic: boolean;
  readonly sourceAddress: string;
  readonly isSecure: boolean;
  /** The server adds these to the response, also to an error. */
  readonly responseHeaders: Record<string, string>;
  /** Whether the connection has ended, so that nobody waits for the answer. */
  isAbandoned(): boolean;
  /** Where the client has sent it, without the query. */
  url(): string;
}

/** A body that is too large for memory. */
export interface StreamedBody {
  readonly sizeBytes: number;
  /**
   * Passes exactly `sizeBytes` to `write` and awaits each call. The bytes must not change until
   * `onSent`, which comes once, also after a failure and perhaps after `close`. `write` rejects
   * when the client is gone. An error before the first write becomes the response, and a later one
   * breaks the connection.
   */
  send(write: (bytes: Uint8Array, onSent?: () => void) => Awaitable<void>): Promise<void>;
  /** The server calls it once, whether or not it called `send`. */
  close(): Awaitable<void>;
}

export interface S3Response {
  /** The default is 200. */
  readonly status?: number;
  /** Names are in lower case, and undefined values are left out. HEAD sets `content-length`. */
  readonly headers?: Readonly<Record<string, string | undefined>>;
  readonly body?: string | Uint8Array | StreamedBody;
}

export interface Operation {
  readonly name: OperationName;
  /**
   * The `x-amz-` headers that it honours; one that ends with `-` is a prefix. Any other gives
   * NotImplemented, apart from those of signatures and of the body's checksum. List `if-match` and
   * `if-none-match` too, if it changes something and honours them.
   */
  readonly headers?: readonly string[];
  handle(request: S3Request): Awaitable<S3Response>;
}

/** Stands between authentication and every operation: for policies, CORS and rates. */
export interface Interceptor {
  /** Headers that it honours for operations, as in `Operation`. */
  readonly headers?: Partial<Readonly<Record<OperationName, readonly string[]>>>;
  intercept(request: S3Request, next: (request: S3Request) => Promise<S3Response>): Promise<S3Response>;
}
