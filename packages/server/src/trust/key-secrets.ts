/**
 * Seals and opens the secrets of access keys, on the server that a client has asked. So it does not
 * matter whether the coordinator has the secret of the authority.
 *
 * Invariant: a secret exists only outside of this wrapper. No other server, no log, no audit line
 * and no event sees it.
 */
import type { AdminService } from "@cfs/api";
import { CfsError, RecentMap, tenantIdOf } from "@cfs/core";
import type { Random } from "@cfs/core";
import { enrolmentsMax } from "@cfs/namespace";
import type { Handlers } from "@cfs/rpc";
import { accessKeyPattern, newAccessKey, openAccessKey, sealingKeyOf } from "@cfs/trust";
import type { AuditLog } from "./audit-log.ts";
import { chooseSecret, readSecrets } from "./authority-secret.ts";
import type { SecretPlace } from "./authority-secret.ts";
import { peerName } from "./cluster-trust.ts";

export interface KeySecretsParts {
  readonly random: Pick<Random, "bytes">;
  /** Null without certificates. */
  readonly audit: Pick<AuditLog, "write"> | null;
}

type KeyCalls = Pick<Handlers<AdminService>, "keyCreate" | "keyRevoke" | "keyFetch">;

export class SealingKeys {
  readonly #place: SecretPlace;
  /** By secret: each one takes a tenth of a second. */
  #derived: ReadonlyMap<string, Buffer> = new Map();

  constructor(place: SecretPlace) {
    this.#place = place;
  }

  /** Of the secrets that the file has now, the newest first. */
  async read(): Promise<Buffer[]> {
    const secrets = (await readSecrets(this.#place)).toReversed();
    this.#derived = new Map(secrets.map((one) => [one, this.#derived.get(one) ?? sealingKeyOf(one, this.#place.clusterId)]));
    return [...this.#derived.values()];
  }
}

function opened(id: string, sealed: string, sealingKeys: readonly Buffer[]): string {
  for (const sealingKey of sealingKeys) {
    const secret = openAccessKey(id, sealed, sealingKey);
    if (secret !== null) return secret;
  }
  return "";
}

export function withKeySecrets<Calls extends KeyCalls>({ random, audit }: KeySecretsParts, place: SecretPlace, calls: Calls): Calls {
  const sealingKeys = new SealingKeys(place);
  /** By machine: the list of its last audit line. A tenant must not be able to flood the log. */
  const audited = new RecentMap<string, string>(enrolmentsMax);
  const own: KeyCalls = {
    keyCreate: async (request, context) => {
      if (context.isForwarded) return calls.keyCreate(request, context);
      // A server without certificates has no secret yet. In a cluster, a second one would split it.
      if (audit === null) await chooseSecret(place, random);
      const [newest] = await sealingKeys.read();
      if (newest === undefined) {
        const next = "ask another server with --server, or copy ~/.cfs/CLUSTER/authority.secret to this one";
        throw new CfsError("ACCESS_DENIED", "this server cannot seal a key without the secret of the authority", { details: { next } });
      }
      const { id, secret, sealed } = newAccessKey(random, newest);
      return { ...(await calls.keyCreate({ ...request, accessKey: id, key: sealed }, context)), secretKey: secret };
    },
    keyRevoke: async (request, context) => {
      if (accessKeyPattern.test(request.accessKey)) return calls.keyRevoke(request, context);
      // It may be the secret, so neither the audit log nor this error gets it.
      throw new CfsError("INVALID", "an access key has 20 characters and begins with CFS", {
        details: { next: "see: cfs admin key list" },
      });
    },
    keyFetch: async (request, context) => {
      const reply = await calls.keyFetch(request, context);
      const { identity, peer, isForwarded } = context;
      if (reply.version === request.version || (isForwarded && identity?.role !== "client")) return reply;
      if (identity?.role === "node") throw new CfsError("NOT_PERMITTED", "only a gateway gets the secrets of access keys");
      // Without the file the list still counts, so a gateway goes on with the secrets that it has.
      const [tenantId, known] = [tenantIdOf(identity?.grants), await sealingKeys.read().catch(() => [])];
      const isShown = (id: string): boolean => tenantId === "" || id === tenantId;
      const keys = reply.keys
        .filter((one) => isShown(one.tenantId))
        .map((one) => ({ ...one, sealed: "", secretKey: opened(one.key.accessKey, one.sealed, known) }));
      const object = `${keys.filter(({ secretKey }) => secretKey !== "").length} of ${keys.length} secrets`;
      if (identity !== null && keys.length > 0 && audited.get(identity.id) !== `${reply.version} ${object}`) {
        await audit?.write({ who: `${peerName(identity)} at ${peer}`, did: "get access keys", object, result: "ok" });
        audited.set(identity.id, `${reply.version} ${object}`);
      }
      return { ...reply, keys, tenants: reply.tenants.filter(({ id }) => isShown(id)) };
    },
  };
  return { ...calls, ...own };
}
