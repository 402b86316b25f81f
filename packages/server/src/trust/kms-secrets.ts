/**
 * Seals and opens named keys, on the server that a client has asked, as key-secrets.ts does for
 * access keys.
 *
 *     sealed    ID:CLUSTER: and in base64 | nonce 12 | secret 32, in AES-256-GCM | tag 16 |
 *
 * The cluster that has sealed it is the salt of the sealing key. So a cluster that was restored
 * from the tier opens it with the old secret of the authority.
 */
import { createCipheriv, createDecipheriv, hash } from "node:crypto";
import type { AdminService, NamedKey } from "@cfs/api";
import { CfsError, RecentMap, tenantIdOf } from "@cfs/core";
import { enrolmentsMax } from "@cfs/namespace";
import type { CallContext, Handlers } from "@cfs/rpc";
import { sealingKeyOf } from "@cfs/trust";
import { chooseSecret, readSecrets } from "./authority-secret.ts";
import type { SecretPlace } from "./authority-secret.ts";
import { peerName } from "./cluster-trust.ts";
import type { KeySecretsParts } from "./key-secrets.ts";

type SealingCalls = Pick<Handlers<AdminService>, "kmsAdd" | "kmsList" | "keyFetch">;

const sealedPattern = /^([0-9a-f]{16}):([\w-]{1,64}):([A-Za-z0-9+/]{80})$/;
const nonceBytes = 12;
const tagBytes = 16;

export class Seals {
  readonly #place: SecretPlace;
  /** Each one takes a tenth of a second. */
  readonly #derived: RecentMap<string, Buffer> = new RecentMap(64);

  constructor(place: SecretPlace) {
    this.#place = place;
  }

  #keyOf(authoritySecret: string, clusterId: string): Buffer {
    const key = this.#derived.get(`${clusterId} ${authoritySecret}`) ?? sealingKeyOf(authoritySecret, `${clusterId} named`);
    this.#derived.set(`${clusterId} ${authoritySecret}`, key);
    return key;
  }

  seal(secret: string, authoritySecret: string, nonce: Uint8Array): string {
    const [id, { clusterId }] = [hash("sha256", `cfs named key ${secret}`).slice(0, 16), this.#place];
    const cipher = createCipheriv("aes-256-gcm", this.#keyOf(authoritySecret, clusterId), nonce).setAAD(Buffer.from(id));
    return `${id}:${clusterId}:${Buffer.concat([nonce, cipher.update(secret, "hex"), cipher.final(), cipher.getAuthTag()]).toString("base64")}`;
  }

  /** Empty if this secret has not sealed it. */
  open(sealed: string, authoritySecret: string): string {
    const [, id, clusterId = "", text = ""] = sealedPattern.exec(sealed) ?? [];
    if (id === undefined) return "";
    const bytes = Buffer.from(text, "base64");
    const decipher = createDecipheriv("aes-256-gcm", this.#keyOf(authoritySecret, clusterId), bytes.subarray(0, nonceBytes));
    decipher.setAAD(Buffer.from(id)).setAuthTag(bytes.subarray(-tagBytes));
    try {
      return Buffer.concat([decipher.update(bytes.subarray(nonceBytes, -tagBytes)), decipher.final()]).toString("hex");
    } catch {
      return "";
    }
  }

  async opened(keys: readonly NamedKey[], showsSecrets: boolean): Promise<NamedKey[]> {
    // Without the file the list still counts, and says that the keys are locked.
    const known = keys.length === 0 ? [] : await readSecrets(this.#place).catch((): string[] => []);
    return keys.map((key) => ({
      ...key,
      versions: key.versions.map(({ id, sealed }) => {
        const secret = known.reduceRight((found, one) => found || this.open(sealed, one), "");
        return { id, isLocked: secret === "", secret: showsSecrets ? secret : "", sealed: "" };
      }),
    }));
  }
}

/** A client can claim that its call is forwarded. */
function isBetweenServers({ isForwarded, identity }: CallContext): boolean {
  return isForwarded && identity?.role !== "client";
}

export function withKmsSecrets<Calls extends SealingCalls>({ random, audit }: KeySecretsParts, place: SecretPlace, calls: Calls): Calls {
  const seals = new Seals(place);
  /** By machine: the list of its last audit line. */
  const audited = new RecentMap<string, string>(enrolmentsMax);
  const own: SealingCalls = {
    kmsAdd: async (request, context) => {
      if (isBetweenServers(context)) return calls.kmsAdd(request, context);
      if (request.key.length === 0 || !request.key.every((secret) => /^[0-9a-f]{64}$/.test(secret)))
        throw new CfsError("INVALID", "the secret of a key has 64 hex digits");
      // A server without certificates has no secret yet. In a cluster, a second one would split it.
      const newest = audit === null ? await chooseSecret(place, random) : (await readSecrets(place)).at(-1);
      if (newest === undefined) {
        const next = "ask another server with --server, or copy ~/.cfs/CLUSTER/authority.secret to this one";
        throw new CfsError("ACCESS_DENIED", "this server cannot seal a key without the secret of the authority", { details: { next } });
      }
      const key = request.key.map((secret) => seals.seal(secret, newest, random.bytes(new Uint8Array(nonceBytes))));
      return calls.kmsAdd({ ...request, key }, context);
    },
    kmsList: async (request, context) => {
      const reply = await calls.kmsList(request, context);
      return isBetweenServers(context) ? reply : { keys: await seals.opened(reply.keys, false) };
    },
    keyFetch: async (request, context) => {
      const reply = await calls.keyFetch(request, context);
      const { identity, peer } = context;
      if (!reply.named || isBetweenServers(context)) return reply;
      if (identity?.role === "node") throw new CfsError("NOT_PERMITTED", "only a gateway gets the secrets of named keys");
      const tenantId = tenantIdOf(identity?.grants);
      const shown = reply.named.keys.filter((key) => tenantId === "" || key.tenantId === tenantId);
      const { off = [], on = [] } = Object.groupBy(shown, ({ isDisabled }) => (isDisabled ? "off" : "on"));
      const keys = [...(await seals.opened(on, true)), ...(await seals.opened(off, false))];
      const object = `${keys.flatMap(({ versions }) => versions).filter(({ secret }) => secret !== "").length} secrets`;
      if (identity !== null && on.length > 0 && audited.get(identity.id) !== `${reply.version} ${object}`) {
        await audit?.write({ who: `${peerName(identity)} at ${peer}`, did: "get named keys", object, result: "ok" });
        audited.set(identity.id, `${reply.version} ${object}`);
      }
      return { ...reply, named: { keys } };
    },
  };
  return { ...calls, ...own };
}
