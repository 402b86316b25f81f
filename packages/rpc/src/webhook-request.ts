/** One signed request to a webhook, in the form of Standard Webhooks (standardwebhooks.com). */
import { createHmac } from "node:crypto";
import { lookup } from "node:dns";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { BlockList, isIP } from "node:net";
import type { LookupFunction } from "node:net";
import { CfsError, ownVersion } from "@cfs/core";
import type { Clock } from "@cfs/core";

export interface Delivery {
  readonly id: string;
  readonly body: string;
}

const timeoutMs = 10_000;

/** Clouds serve the credentials of a machine there, and an administrator need not be its root. */
const metadataAddresses = new BlockList();
metadataAddresses.addSubnet("169.254.0.0", 16);
metadataAddresses.addSubnet("fe80::", 10, "ipv6");
metadataAddresses.addAddress("fd00:ec2::254", "ipv6");

function refusalOf(address: string): CfsError | null {
  if (isIP(address) === 0 || !metadataAddresses.check(address, isIP(address) === 6 ? "ipv6" : "ipv4")) return null;
  return new CfsError("INVALID", `a webhook may not have the link-local address ${address}`, { details: { next: "use another address" } });
}

/** Returns the normal form, which is ASCII. Throws INVALID. */
export function webhookUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || !["http:", "https:"].includes(url.protocol))
    throw new CfsError("INVALID", "a webhook needs an http or https URL", {
      details: { next: "for example: https://hooks.example.org/cfs" },
    });
  if (url.username + url.password !== "")
    throw new CfsError("INVALID", "the URL of a webhook may have no password", {
      details: { next: "let the receiver check the signature" },
    });
  const refusal = refusalOf(url.hostname.replace(/^\[|\]$/g, ""));
  if (refusal !== null) throw refusal;
  return url.href;
}

const allowedLookup: LookupFunction = (host, options, done) =>
  lookup(host, options, (error, found, family) => {
    const addresses = error !== null ? [] : typeof found === "string" ? [found] : found.map(({ address }) => address);
    done(error ?? addresses.map(refusalOf).find((refusal) => refusal !== null) ?? null, found, family);
  });

export const shownSecret = (secret: Uint8Array): string => `whsec_${Buffer.from(secret).toString("base64")}`;

/** Resolves when the receiver has answered with 2xx. A redirection is a failure. */
export function deliver(url: string, secret: Uint8Array, { id, body }: Delivery, clock: Clock, signal: AbortSignal): Promise<void> {
  const timestamp = clock.wallTime().sec;
  const headers = {
    "content-type": "application/json",
    "user-agent": `cfs/${ownVersion()}`,
    "webhook-id": id,
    "webhook-timestamp": timestamp,
    "webhook-signature": `v1,${createHmac("sha256", secret).update(`${id}.${timestamp}.${body}`).digest("base64")}`,
  };
  return new Promise((resolve, reject) => {
    const send = url.startsWith("https:") ? httpsRequest : httpRequest;
    const request = send(url, { method: "POST", headers, lookup: allowedLookup, signal }, (response) => {
      const { statusCode = 0 } = response;
      response.on("error", () => undefined).resume();
      if (statusCode >= 200 && statusCode < 300) resolve();
      else reject(new Error(`the receiver answers with status ${statusCode}`));
    });
    // It also ends an answer that never ends.
    const cancel = clock.after(timeoutMs, () => request.destroy(new Error(`the receiver does not answer within ${timeoutMs / 1000} s`)));
    request.on("close", cancel).on("error", reject).end(body);
  });
}
