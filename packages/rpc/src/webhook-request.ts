/** One signed request to a webhook, in the form of Standard Webhooks (standardwebhooks.com). */
import { createHmac } from "node:crypto";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { CfsError, ownVersion } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { allowedLookup, linkLocalRefusal } from "./link-local.ts";

export interface Delivery {
  readonly id: string;
  readonly body: string;
}

const timeoutMs = 10_000;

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
  const refusal = linkLocalRefusal("a webhook", url.hostname);
  if (refusal !== null) throw refusal;
  return url.href;
}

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
    const request = send(url, { method: "POST", headers, lookup: allowedLookup("a webhook"), signal }, (response) => {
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
