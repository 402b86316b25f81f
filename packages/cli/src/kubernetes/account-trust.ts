/** The trust of the cluster in service accounts of Kubernetes, and a join by such an account. */
import { hostname } from "node:os";
import { firstAnswer, quickMs, trustService } from "@cfs/api";
import { CfsError, SteadyClock, systemClock } from "@cfs/core";
import type { Address } from "@cfs/core";
import { callUnary, clusterSecurity, tokenSecurity } from "@cfs/rpc";
import type { ClientSecurity } from "@cfs/rpc";
import { createRequest, fingerprintOf } from "@cfs/trust";
import { z } from "zod";
import type { AdminClient } from "../admin/admin-client.ts";
import { readText } from "./kube-api.ts";
import type { Pod } from "./pod.ts";

const issuer = "kubernetes";
const audience = "cfs";
const tokenTtlSec = 600;
const claimsShape = z.object({ iss: z.string(), sub: z.string() });
const keysShape = z.object({ keys: z.array(z.looseObject({})).min(1) });

/** Of the pod's own token. The kubelet has written it, so nobody checks its signature here. */
function ownClaims({ identityToken }: Pod): z.infer<typeof claimsShape> {
  const [, payload = ""] = readText(identityToken).split(".");
  try {
    return claimsShape.parse(JSON.parse(Buffer.from(payload, "base64url").toString()));
  } catch (cause) {
    throw new CfsError("INVALID", `${identityToken} is no token of a service account`, { cause });
  }
}

/**
 * Gives the cluster the keys of Kubernetes and the rules of this pod. It removes no rule and
 * no denial, so an administrator can add some. `before` is the last result; while that stays,
 * nothing is written.
 */
export async function trustAccounts(pod: Pod, admin: AdminClient, before: string): Promise<string> {
  const { iss: url, sub: subject } = ownClaims(pod);
  const found = await pod.api.get("/openid/v1/jwks", keysShape);
  if (found === null) throw new CfsError("NOT_FOUND", "Kubernetes shows no keys at /openid/v1/jwks; its issuer must be an https URL");
  const settings = { name: issuer, url, audience, keys: JSON.stringify(found), keysUrl: "", ca: "" };
  const now = JSON.stringify(settings);
  if (now === before) return now;
  await admin.issuerSet(settings);
  const rules = (await admin.issuerList()).issuers.find(({ name }) => name === issuer)?.rules ?? [];
  for (const { subject: pattern, grants } of [{ subject, grants: ["admin"] }, ...pod.rules])
    if (!rules.some((rule) => rule.pattern === pattern && rule.isDenied))
      await admin.issuerRuleSet({ issuer, pattern, grants, isDenied: false });
  return now;
}

/** The certificate for this stays in memory, and ends within an hour. */
export async function nodeTokenFor(pod: Pod, fingerprints: string, seeds: readonly Address[], signal: AbortSignal): Promise<string> {
  using clock = new SteadyClock(systemClock());
  const options = { timeoutMs: quickMs, signal };
  const { key, request: certificateRequest } = await createRequest();
  const request = { token: readText(pod.identityToken), name: hostname(), certificateRequest };
  const check: ClientSecurity["check"] = (chain) => {
    const known = fingerprints.split(",");
    const authority = chain.map((one) => fingerprintOf(one)).find((one) => known.includes(one)) ?? "";
    tokenSecurity(clock, { authority }).check(chain);
  };
  const stranger = { clock, security: { credentials: null, check } };
  return await firstAnswer(seeds, options, async (seed) => {
    const issued = await callUnary(stranger, seed, trustService.enrolByIdentity, request, options);
    const security = clusterSecurity(clock, issued.clusterId, { ...issued, key });
    const wish = { role: "ROLE_NODE", grants: [], ttlSeconds: tokenTtlSec } as const;
    return (await callUnary({ clock, security }, seed, trustService.tokenCreate, wish, options)).token;
  });
}
