/**
 * The errors of the S3 API: codes with their HTTP status, and the code of each error of cfs.
 *
 * Clients decide by code and status whether they try again, so both are those of AWS.
 */
import { CfsError, type ErrorCode } from "@cfs/core";

const statusByCode = {
  AccessControlListNotSupported: 400,
  AccessDenied: 403,
  AccessForbidden: 403,
  AuthorizationHeaderMalformed: 400,
  AuthorizationQueryParametersError: 400,
  BadDigest: 400,
  BadRequest: 400,
  BucketAlreadyExists: 409,
  BucketAlreadyOwnedByYou: 409,
  BucketNotEmpty: 409,
  EntityTooLarge: 400,
  EntityTooSmall: 400,
  IllegalVersioningConfigurationException: 400,
  IncompleteBody: 400,
  InternalError: 500,
  InvalidAccessKeyId: 403,
  InvalidArgument: 400,
  InvalidBucketAclWithObjectOwnership: 400,
  InvalidBucketName: 400,
  InvalidBucketState: 409,
  InvalidDigest: 400,
  InvalidEncryptionAlgorithmError: 400,
  InvalidObjectState: 403,
  InvalidPart: 400,
  InvalidPartNumber: 416,
  InvalidPartOrder: 400,
  InvalidPolicyDocument: 400,
  InvalidRange: 416,
  InvalidRequest: 400,
  InvalidRetentionPeriod: 400,
  InvalidStorageClass: 400,
  InvalidTag: 400,
  InvalidToken: 400,
  ExpiredToken: 400,
  InvalidURI: 400,
  "KMS.DisabledException": 400,
  "KMS.NotFoundException": 400,
  KeyTooLongError: 400,
  MalformedPOSTRequest: 400,
  MalformedPolicy: 400,
  MalformedTrailerError: 400,
  MalformedXML: 400,
  MaxMessageLengthExceeded: 400,
  MaxPostPreDataLengthExceededError: 400,
  MetadataTooLarge: 400,
  MethodNotAllowed: 405,
  MissingContentLength: 411,
  NoSuchBucket: 404,
  NoSuchBucketPolicy: 404,
  NoSuchCORSConfiguration: 404,
  NoSuchKey: 404,
  NoSuchLifecycleConfiguration: 404,
  NoSuchObjectLockConfiguration: 404,
  NoSuchPublicAccessBlockConfiguration: 404,
  NoSuchTagSet: 404,
  NoSuchUpload: 404,
  NoSuchVersion: 404,
  NoSuchWebsiteConfiguration: 404,
  NotImplemented: 501,
  ObjectLockConfigurationNotFoundError: 404,
  OperationAborted: 409,
  OwnershipControlsNotFoundError: 404,
  PreconditionFailed: 412,
  ReplicationConfigurationNotFoundError: 404,
  RequestHeaderSectionTooLarge: 400,
  RequestTimeTooSkewed: 403,
  RequestTimeout: 400,
  ServerSideEncryptionConfigurationNotFoundError: 404,
  ServiceUnavailable: 503,
  SignatureDoesNotMatch: 403,
  SlowDown: 503,
  XAmzContentSHA256Mismatch: 400,
  // AWS has no such cases. These are the codes of Ceph's gateway.
  InsufficientCapacity: 507,
  QuotaExceeded: 403,
  // A key cannot be both a file and a directory.
  KeyConflict: 409,
  // Of STS.
  ExpiredTokenException: 400,
  IDPCommunicationError: 400,
  InvalidAction: 400,
  InvalidIdentityToken: 400,
  Throttling: 400,
  ValidationError: 400,
} as const;

export type S3ErrorCode = keyof typeof statusByCode;

/** For errors that no operation expected. Those that one expects have a more exact code there. */
const s3CodeByCode: Readonly<Record<ErrorCode, S3ErrorCode>> = {
  NOT_PERMITTED: "AccessDenied",
  NOT_FOUND: "NoSuchKey",
  INTERRUPTED: "ServiceUnavailable",
  IO: "InternalError",
  NO_DEVICE: "InternalError",
  TOO_BIG: "MetadataTooLarge",
  BAD_HANDLE: "InternalError",
  AGAIN: "SlowDown",
  NO_MEMORY: "SlowDown",
  ACCESS_DENIED: "AccessDenied",
  BUSY: "OperationAborted",
  EXISTS: "OperationAborted",
  CROSS_DEVICE: "InvalidRequest",
  NOT_DIRECTORY: "KeyConflict",
  IS_DIRECTORY: "KeyConflict",
  INVALID: "InvalidArgument",
  TEXT_BUSY: "OperationAborted",
  FILE_TOO_LARGE: "EntityTooLarge",
  NO_SPACE: "InsufficientCapacity",
  READ_ONLY: "AccessDenied",
  TOO_MANY_LINKS: "InvalidRequest",
  RANGE: "InvalidArgument",
  DEADLOCK: "OperationAborted",
  NAME_TOO_LONG: "KeyTooLongError",
  NOT_IMPLEMENTED: "NotImplemented",
  NOT_EMPTY: "KeyConflict",
  SYMLINK_LOOP: "InvalidRequest",
  NO_DATA: "InternalError",
  OVERFLOW: "InvalidArgument",
  NOT_SUPPORTED: "NotImplemented",
  ADDRESS_IN_USE: "InternalError",
  TIMED_OUT: "ServiceUnavailable",
  UNREACHABLE: "ServiceUnavailable",
  STALE_HANDLE: "ServiceUnavailable",
  CORRUPT: "InternalError",
  QUOTA: "QuotaExceeded",
  NO_KEY: "InternalError",
  KEY_EXPIRED: "ServiceUnavailable",
  KEY_REVOKED: "ServiceUnavailable",
  KEY_REJECTED: "ServiceUnavailable",
};

const noAnswer = "The cluster does not answer the gateway. Try again; `cfs admin status` shows the cause.";

/** The text of such an error names a step and inode numbers, which tell an S3 client nothing. */
const messageByCode: Readonly<Partial<Record<ErrorCode, string>>> = {
  ACCESS_DENIED:
    "Access Denied. The permissions of the files do not allow this to the user of the access key. Use another key, or change their owner or mode on a mount.",
  NOT_PERMITTED:
    "Access Denied. The file or its directory is locked, or belongs to another user. Check its retention and its owner on a mount.",
  READ_ONLY: "Access Denied. This place is read-only: it shows another bucket, or the cluster is being restored.",
  QUOTA: "A quota is reached. Delete objects, versions or unfinished uploads, or raise it; `cfs admin quota list` shows the quotas.",
  NO_SPACE: "The cluster has no space for this. Delete data or add drives; `cfs admin status` shows the space.",
  TIMED_OUT: noAnswer,
  UNREACHABLE: noAnswer,
};

export interface S3ErrorOptions {
  /** Further elements of the XML, such as `Key` or `ArgumentName`. */
  readonly fields?: Readonly<Record<string, string | number>>;
  /** Headers of the response, with names in lower case. */
  readonly headers?: Readonly<Record<string, string>>;
  readonly cause?: unknown;
}

/** An answer that refuses a request. The client sees the message. */
export class S3Error extends Error {
  override readonly name: string = "S3Error";
  readonly code: S3ErrorCode;
  readonly status: number;
  readonly fields: Readonly<Record<string, string | number>>;
  readonly headers: Readonly<Record<string, string>>;

  constructor(code: S3ErrorCode, message: string, options: S3ErrorOptions = {}) {
    super(message, "cause" in options ? { cause: options.cause } : undefined);
    this.code = code;
    this.status = statusByCode[code];
    this.fields = options.fields ?? {};
    this.headers = options.headers ?? {};
  }

  static from(reason: unknown): S3Error {
    if (reason instanceof S3Error) return reason;
    const error = CfsError.from(reason);
    const message = messageByCode[error.code];
    const fields = message === undefined ? {} : { Detail: error.text };
    return new S3Error(s3CodeByCode[error.code], message ?? error.text, { cause: reason, fields });
  }
}
