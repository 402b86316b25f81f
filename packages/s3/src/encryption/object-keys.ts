/**
 * Finds the key of an object: the one that its client sends, or a named key of the cluster.
 *
 * Invariants: a caller reaches only the named keys of its own tenant. A key that is missing fails
 * the request, so nothing that should be encrypted is ever stored plain.
 */
import { RecentMap } from "@cfs/core";
import type { Random } from "@cfs/core";
import type { S3Caller } from "../auth/caller.ts";
import type { S3Request } from "../http/operation.ts";
import { S3Error } from "../http/s3-error.ts";
import type { Bucket } from "../store/store.ts";
import { newSalt, ObjectKey } from "./encrypted-file.ts";
import type { Envelope, Manifest } from "./encrypted-file.ts";
import { customerKeyOf, kmsAlgorithm, wishOf } from "./encryption-headers.ts";
import type { KeyPrefix } from "./encryption-headers.ts";
import { encryptionSetting } from "./encryption-setting.ts";

export interface KeyVersion {
  readonly id: string;
  /** In hexadecimal. Empty if no server opens it. */
  readonly secret: string;
}

export interface NamedKey {
  readonly name: string;
  /** Empty without one. */
  readonly tenant: string;
  readonly isDisabled: boolean;
  /** The last one encrypts new objects. */
  readonly versions: readonly KeyVersion[];
}

export interface NamedKeys {
  /** Null while the cluster can go back to a release that cannot read encrypted objects. */
  readonly namedKeys: readonly NamedKey[] | null;
  /** Asks the cluster again. */
  refresh(): Promise<void>;
}

export class CipherCounts {
  encryptedBytes = 0;
  decryptedBytes = 0;
  damagedCount = 0;
}

export interface ObjectKeysParts {
  readonly random: Pick<Random, "bytes">;
  /** Without it the gateway takes only the keys of clients. */
  readonly kms?: NamedKeys;
  readonly cipherCounts?: CipherCounts;
}

interface Found {
  readonly key: NamedKey;
  readonly version: KeyVersion;
}

/** For `aws:kms` if neither the request nor the bucket names a key. */
const defaultKeyName = "default";
const shownNameLengthMax = 128;
const noNamedKeys: NamedKeys = { namedKeys: [], refresh: () => Promise.resolve() };

export function notOfCustomer(): S3Error {
  return new S3Error("InvalidRequest", "The object or upload is not encrypted with a key of the client. Send the request without one.");
}

export class ObjectKeys {
  readonly random: Pick<Random, "bytes">;
  readonly counts: CipherCounts;
  /** Long trailers by their hash, because each range of a download would read its trailer again. */
  readonly trailers: RecentMap<string, { readonly envelope: Envelope; readonly manifest: Manifest }> = new RecentMap(16);
  readonly #kms: NamedKeys;

  constructor({ random, kms = noNamedKeys, cipherCounts = new CipherCounts() }: ObjectKeysParts) {
    this.random = random;
    this.counts = cipherCounts;
    this.#kms = kms;
  }

  /** Before anything is stored that release 0.3.0 cannot read. */
  async mustBeUpgraded(): Promise<void> {
    if (this.#kms.namedKeys === null) await this.#kms.refresh();
    if (this.#kms.namedKeys !== null) return;
    throw new S3Error(
      "NotImplemented",
      "SSE-C and aws:kms are off until the upgrade of the cluster is finished; see `cfs admin upgrade show`.",
    );
  }

  /** Null if neither the request nor its bucket asks for a key. */
  async forNew(bucket: Bucket, request: S3Request): Promise<ObjectKey | null> {
    const wish = wishOf(request);
    if (wish?.kind === "drives") return null;
    const rule = (await encryptionSetting.read(bucket))?.value;
    if (wish?.kind === "customer") {
      if (rule?.blocksCustomerKeys === true)
        throw new S3Error("AccessDenied", "The bucket blocks SSE-C. Its owner can allow it with PutBucketEncryption.");
      await this.mustBeUpgraded();
      return new ObjectKey(wish.key, { keyName: null, keyId: null, context: "" }, newSalt(this.random));
    }
    if (wish === null && rule?.algorithm !== kmsAlgorithm) return null;
    const { key, version } = await this.newest(request.caller, wish?.name ?? rule?.keyName ?? null);
    const label = { keyName: key.name, keyId: version.id, context: wish?.context ?? "" };
    return new ObjectKey(Buffer.from(version.secret, "hex"), label, newSalt(this.random));
  }

  /** Throws unless the caller can encrypt with this key now. */
  async newest(caller: S3Caller, wanted: string | null): Promise<Found> {
    await this.mustBeUpgraded();
    const name = wanted ?? defaultKeyName;
    const missing = `There is no key "${name.slice(0, shownNameLengthMax)}". Name another one, or make it with \`cfs admin kms create\`.`;
    return this.#usable(caller, missing, (keys) => {
      const key = keys.find((one) => one.name === name);
      const version = key?.versions.at(-1);
      return key && version && { key, version };
    });
  }

  /** `prefix`: of the headers that may have the key of the client. */
  async open(request: S3Request, prefix: KeyPrefix, envelope: Envelope): Promise<ObjectKey> {
    const sent = customerKeyOf(request, prefix);
    if (envelope.keyId === null) {
      if (sent === null)
        throw new S3Error("InvalidRequest", `The object or upload is encrypted with a key of its client. Send it in ${prefix}key.`);
      const key = ObjectKey.open(sent, envelope);
      if (key === null) throw new S3Error("InvalidArgument", `The object or upload is encrypted with another key than ${prefix}key.`);
      return key;
    }
    if (sent !== null) throw notOfCustomer();
    const missing = `The object needs version ${envelope.keyId} of the key "${envelope.keyName}". Add its key file with \`cfs admin kms import\`.`;
    const { version } = await this.#usable(request.caller, missing, (keys) => {
      // Another cluster may have imported the key under another name.
      for (const key of keys) for (const one of key.versions) if (one.id === envelope.keyId) return { key, version: one };
      return undefined;
    });
    const key = ObjectKey.open(Buffer.from(version.secret, "hex"), envelope);
    if (key === null) throw this.damage();
    return key;
  }

  damage(): S3Error {
    this.counts.damagedCount++;
    return new S3Error(
      "InvalidObjectState",
      "The file of this encrypted object was changed. Restore it from a snapshot or a version, or upload it again.",
    );
  }

  async #usable(
    { accessKey, tenant }: S3Caller,
    missing: string,
    choose: (keys: readonly NamedKey[]) => Found | undefined,
  ): Promise<Found> {
    // Only a signed request has waited for a list of keys that the cluster has just confirmed.
    if (accessKey === null) throw new S3Error("AccessDenied", `A request needs a signature to use a key of ${kmsAlgorithm}.`);
    const look = (): Found | undefined => choose((this.#kms.namedKeys ?? []).filter((key) => key.tenant === (tenant ?? "")));
    let found = look();
    if (found !== undefined && !found.key.isDisabled && found.version.secret !== "") return found;
    // An administrator may have changed it a moment ago.
    await this.#kms.refresh();
    found = look();
    if (found === undefined) throw new S3Error("KMS.NotFoundException", missing);
    const { name, isDisabled } = found.key;
    if (isDisabled) throw new S3Error("KMS.DisabledException", `The key "${name}" is disabled. \`cfs admin kms enable\` turns it on.`);
    if (found.version.secret !== "") return found;
    throw new S3Error("ServiceUnavailable", `No server can open the key "${name}". Add its key file again with \`cfs admin kms import\`.`);
  }
}
