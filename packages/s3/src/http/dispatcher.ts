/**
 * Takes a request from its head to its operation: route, signature, headers, interceptors.
 *
 * Invariant: an operation runs only for a verified key, or after an interceptor has admitted the
 * request as public. A read-only key reaches neither with a change.
 */
import { assert, type Clock, wallMs } from "@cfs/core";
import type { AccessKey, KeyRing } from "../auth/caller.ts";
import { claimOf, sessionTokenOf } from "../auth/request-signature.ts";
import { findKey } from "../auth/signer.ts";
import { isForSts, parseKeyWish, stsAction, stsBodyBytesMax, stsResponse, type TokenService } from "../sts/sts-request.ts";
import { bodyClaimsOf } from "./body-claims.ts";
import type { Exchange } from "./exchange.ts";
import { readFormUpload } from "./form-upload.ts";
import { healthOf, isHealthCheck } from "./health.ts";
import type { Interceptor, Operation, S3Request, S3Response } from "./operation.ts";
import { parseHead, type RequestHead, uriEncodedPath } from "./request-head.ts";
import { headersOf, isChange, refuseIgnoredHeaders } from "./request-headers.ts";
import { type OperationName, operationOf } from "./routes.ts";
import { S3Error } from "./s3-error.ts";
import { VerifiedBody } from "./verified-body.ts";

export interface DispatcherParts {
  readonly service: { readonly operations: readonly Operation[]; readonly interceptors: readonly Interceptor[] };
  readonly keys: KeyRing;
  readonly tokens?: TokenService;
  readonly clock: Clock;
  /** Whether the cluster answers, for health checks. Default: always. */
  readonly isReady?: () => boolean;
}

/** What is known of a request so far, also if it fails. */
export interface RequestFacts {
  readonly id: string;
  operation: OperationName | typeof stsAction | null;
  /** Only a verified one. */
  accessKey: string | null;
  resource: string;
}

interface Served {
  readonly headers: readonly string[];
  run(request: S3Request): Promise<S3Response>;
}

interface Verified extends Pick<S3Request, "operation" | "key" | "headers" | "body"> {
  readonly signed: { readonly accessKey: string; readonly key: AccessKey } | null;
}

/** Their time grows with the object, and clients expect an error in the body of their answer. */
const slowOperations: ReadonlySet<OperationName> = new Set(["CopyObject", "UploadPartCopy", "CompleteMultipartUpload"]);

function served(operation: Operation, interceptors: readonly Interceptor[]): Served {
  let run = async (request: S3Request): Promise<S3Response> => {
    if (request.caller.accessKey === null && !request.isPublic && operation.name !== "Preflight")
      throw new S3Error("AccessDenied", "Access Denied. The request has no signature.");
    return operation.handle(request);
  };
  for (const interceptor of interceptors.toReversed()) {
    const next = run;
    run = (request) => interceptor.intercept(request, next);
  }
  return { headers: [...(operation.headers ?? []), ...interceptors.flatMap(({ headers }) => headers?.[operation.name] ?? [])], run };
}

/** The token is the only proof, so no signature is looked at. */
async function tradeToken(
  tokens: TokenService,
  { query, headers }: RequestHead,
  exchange: Exchange,
  facts: RequestFacts,
): Promise<S3Response> {
  facts.operation = stsAction;
  // Like that operation, it has no rules for checksums.
  const form = await new VerifiedBody(exchange, bodyClaimsOf("ListBuckets", headers, null)).bytes(stsBodyBytesMax);
  return stsResponse(await tokens.assume(parseKeyWish(query, form.toString("latin1")), exchange.connection.address), facts.id);
}

export class Dispatcher {
  readonly #parts: DispatcherParts;
  readonly #domains: readonly string[];
  readonly #isSecure: boolean;
  readonly #served = new Map<OperationName, Served>();

  constructor(parts: DispatcherParts, options: { readonly domains: readonly string[]; readonly isSecure: boolean }) {
    this.#parts = parts;
    this.#domains = options.domains.map((domain) => domain.toLowerCase());
    this.#isSecure = options.isSecure;
    for (const operation of parts.service.operations) {
      assert(!this.#served.has(operation.name), `${operation.name} has one implementation`);
      this.#served.set(operation.name, served(operation, parts.service.interceptors));
    }
  }

  readonly #nowMs = (): number => wallMs(this.#parts.clock);

  async dispatch(exchange: Exchange, facts: RequestFacts): Promise<S3Response> {
    const { method = "", url = "", rawHeaders } = exchange.incoming;
    const { keys, tokens } = this.#parts;
    const sent = parseHead(method, url, rawHeaders, this.#domains);
    facts.resource = sent.path;
    if (isHealthCheck(sent)) return healthOf(sent, this.#parts.isReady?.() ?? true);
    if (tokens !== undefined && isForSts(sent)) return tradeToken(tokens, sent, exchange, facts);
    // A browser asks with the URL, and so with the signature, of another method.
    const claim = method === "OPTIONS" ? null : claimOf(sent);
    const head = claim?.head ?? sent;
    const headers = method === "OPTIONS" ? head.headers : headersOf(head);
    const operation = operationOf(method, head.level, head.query, headers.has("x-amz-copy-source"));
    facts.operation = operation;
    if (operation === "PostObject") {
      if (claim !== null) throw new S3Error("InvalidArgument", "A form has its signature in its fields, not in a header or the URL.");
      const upload = await readFormUpload(head, exchange, { keys, isSecure: this.#isSecure, nowMs: this.#nowMs });
      return upload.responseFor(await this.#run(exchange, facts, head, { ...upload, operation: "PutObject" }));
    }
    const signed = claim && { accessKey: claim.accessKey, key: await findKey(keys, claim.accessKey, sessionTokenOf(sent)) };
    const signing = claim && signed && claim.verify(signed.key, this.#nowMs());
    if ((operation === "PutObject" || operation === "UploadPart") && !headers.has("content-length") && !headers.has("transfer-encoding"))
      throw new S3Error("MissingContentLength", "You must provide the Content-Length HTTP header.");
    const body = new VerifiedBody(exchange, bodyClaimsOf(operation, headers, signing));
    return this.#run(exchange, facts, head, { operation, key: head.key, headers, body, signed });
  }

  async #run(exchange: Exchange, facts: RequestFacts, head: RequestHead, verified: Verified): Promise<S3Response> {
    const { operation, key, headers, body, signed } = verified;
    const { keys } = this.#parts;
    const { connection, responseHeaders } = exchange;
    facts.accessKey = signed?.accessKey ?? null;
    exchange.sender = facts.accessKey;
    const found = this.#served.get(operation);
    if (found === undefined) throw new S3Error("NotImplemented", `The gateway does not implement ${operation}.`);
    refuseIgnoredHeaders(operation, headers, found.headers);
    const caller = await (signed === null ? keys.anonymous() : signed.key.caller());
    if (caller.isReadOnly && isChange(head.method)) throw new S3Error("AccessDenied", "Access Denied. The access key is read-only.");
    if (signed !== null) connection.setAdmitted(true);
    const answer = found.run({
      id: facts.id,
      operation,
      method: head.method,
      bucket: head.bucket,
      key,
      query: head.query,
      headers,
      body,
      caller,
      isPublic: false,
      sourceAddress: connection.address,
      isSecure: this.#isSecure,
      responseHeaders,
      isAbandoned: () => connection.isClosed,
      url: () => `${this.#isSecure ? "https" : "http"}://${head.headers.get("host") ?? ""}${uriEncodedPath(head.path)}`,
    });
    return slowOperations.has(operation) ? exchange.keepAliveUntil(answer) : answer;
  }
}
