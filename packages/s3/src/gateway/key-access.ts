/**
 * Turns an access key into a caller, and stays with its request: a body that is under way ends
 * with its key, and obeys the rates of its tenant.
 */
import type { GatewayKey, GatewayTenant } from "@cfs/api";
import type { Clock, InodeNumber } from "@cfs/core";
import type { CachedVfs, Caller } from "@cfs/vfs";
import type { AccessKey, KeyRing, S3Caller } from "../auth/caller.ts";
import { claimedKey, provenSecret } from "../auth/short-key.ts";
import type { ShortKey } from "../auth/short-key.ts";
import type { Interceptor, S3Request, S3Response, StreamedBody } from "../http/operation.ts";
import type { RequestBody } from "../http/request-body.ts";
import { S3Error } from "../http/s3-error.ts";
import type { BucketRoots } from "./bucket-roots.ts";
import type { KeyList } from "./key-list.ts";
import type { TenantRates } from "./tenant-rates.ts";

export interface KeyAccessParts {
  readonly keys: Pick<KeyList, "find" | "tenants" | "isRevoked">;
  readonly clock: Pick<Clock, "wallTime">;
  readonly roots: Pick<BucketRoots, "below">;
  /** Null on the gateway of a tenant, whose limits the servers enforce. */
  readonly rates: TenantRates | null;
  readonly vfs: CachedVfs;
  /** Drops the caches if the process has stood still for longer than its leases last. */
  readonly checkLeases: () => void;
}

type Meter = (countBytes: number) => Promise<void>;

const nobody: Caller = { uid: 65_534, gid: 65_534, pid: 0, groups: [] };

function revoked(): S3Error {
  return new S3Error("InvalidAccessKeyId", "The access key was revoked.");
}

function meteredRequest(body: RequestBody, meter: Meter): RequestBody {
  return {
    sizeBytes: body.sizeBytes,
    algorithm: body.algorithm,
    async pour(sink, algorithm) {
      const poured = await body.pour((bytes) => meter(bytes.length).then(() => sink(bytes)), algorithm);
      // A client can hold back the end of a body for long.
      await meter(0);
      return poured;
    },
    async bytes(bytesMax) {
      const bytes = await body.bytes(bytesMax);
      await meter(bytes.length);
      return bytes;
    },
  };
}

function meteredResponse(body: StreamedBody, meter: Meter): StreamedBody {
  return {
    sizeBytes: body.sizeBytes,
    send: (write) =>
      body.send(async (bytes, onSent) => {
        await meter(bytes.length).catch((reason: unknown) => {
          onSent?.();
          throw reason;
        });
        await write(bytes, onSent);
      }),
    close: () => body.close(),
  };
}

export class KeyAccess implements KeyRing, Interceptor {
  readonly #parts: KeyAccessParts;
  /** The server keeps signing keys by these objects. */
  readonly #known: WeakMap<GatewayKey, AccessKey> = new WeakMap();
  readonly #shortKeys: WeakMap<S3Caller, ShortKey> = new WeakMap();

  constructor(parts: KeyAccessParts) {
    this.#parts = parts;
  }

  async find(accessKey: string): Promise<AccessKey | null> {
    const key = await this.#parts.keys.find(accessKey);
    if (key === null || key.isOfRule === true) return null;
    const known = this.#known.get(key) ?? { secretKey: key.secretKey, caller: () => this.#callerOf(key) };
    this.#known.set(key, known);
    return known;
  }

  /** Its time counts only here: a request that has begun may end later. */
  async findShort(accessKey: string, token: string): Promise<AccessKey> {
    const short = claimedKey(accessKey, token);
    const rule = await this.#ruleOf(short);
    return {
      secretKey: provenSecret(short, token, rule.secretKey, this.#parts.clock.wallTime().sec),
      caller: async () => {
        const caller = { ...(await this.#callerOf(rule)), accessKey };
        this.#shortKeys.set(caller, short);
        return caller;
      },
    };
  }

  async #ruleOf(short: ShortKey): Promise<GatewayKey> {
    const rule = await this.#parts.keys.find(short.ruleKey);
    if (rule?.isOfRule === true && !this.#parts.keys.isRevoked(short)) return rule;
    throw new S3Error("InvalidAccessKeyId", "The short key was revoked, or this gateway does not have its rule. Get a new key.");
  }

  async anonymous(): Promise<S3Caller> {
    const { vfs, roots, checkLeases } = this.#parts;
    checkLeases();
    return { accessKey: null, user: nobody, vfs, root: await roots.below(vfs.root), tenant: null, isReadOnly: false };
  }

  async #callerOf(of: GatewayKey): Promise<S3Caller> {
    const { vfs, roots, checkLeases } = this.#parts;
    const { accessKey, uid, gid, groups, tenant, isReadOnly } = of.key;
    checkLeases();
    const root = await roots.below((this.#tenantOf(of)?.root as InodeNumber | undefined) ?? vfs.root);
    return { accessKey, user: { uid, gid, pid: 0, groups }, vfs, root, tenant: tenant || null, isReadOnly };
  }

  #tenantOf({ tenantId }: GatewayKey): GatewayTenant | null {
    const tenant = this.#parts.keys.tenants.get(tenantId) ?? null;
    // The key of a tenant that has just gone must not fall back to the top of the file system.
    if (tenantId !== "" && tenant === null) throw revoked();
    return tenant;
  }

  /** The tenant whose rates this gateway enforces for a key that still counts. */
  async #payerOf(caller: S3Caller): Promise<GatewayTenant | null> {
    if (caller.accessKey === null) return null;
    const short = this.#shortKeys.get(caller);
    const key = await (short === undefined ? this.#parts.keys.find(caller.accessKey) : this.#ruleOf(short));
    if (key === null) throw revoked();
    return this.#tenantOf(key);
  }

  async intercept(request: S3Request, next: (request: S3Request) => Promise<S3Response>): Promise<S3Response> {
    const { rates, checkLeases } = this.#parts;
    const { caller } = request;
    const meter: Meter = async (countBytes) => {
      const payer = await this.#payerOf(caller);
      if (payer !== null && countBytes > 0) await rates?.bytes(payer, countBytes);
      checkLeases();
    };
    const payer = caller.tenant === null ? null : await this.#payerOf(caller);
    if (payer !== null) {
      await rates?.request(payer);
      await meter(0);
    }
    const response = await next({ ...request, body: meteredRequest(request.body, meter) });
    const { body } = response;
    if (body === undefined || typeof body === "string") return response;
    if (!(body instanceof Uint8Array)) return { ...response, body: meteredResponse(body, meter) };
    if (payer !== null) await rates?.bytes(payer, body.length);
    return response;
  }
}
