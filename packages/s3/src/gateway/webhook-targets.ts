/** The file in which the operator of a gateway names the receivers of notifications. */
import { hash } from "node:crypto";
import { CfsError, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { deliver, webhookUrl } from "@cfs/rpc/webhook";
import { targetName } from "../events/notification-rules.ts";
import type { Target } from "../events/notifications.ts";

const secretBytesMin = 16;

function invalid(problem: string): CfsError {
  const next = 'write {"NAME": {"url": "https://…", "secret": "…"}}, with a secret from: openssl rand -base64 32';
  return new CfsError("INVALID", `the file of webhooks ${problem}`, { details: { next } });
}

function targetOf(name: string, value: unknown, clock: Clock): Target {
  if (!targetName.test(name)) throw invalid(`has the name "${shownText(name)}"; a name has 1 to 64 letters, digits, "_" and "-"`);
  const { url, secret, ...others } = (value ?? {}) as Record<string, unknown>;
  if (typeof url !== "string" || typeof secret !== "string" || Object.keys(others).length > 0)
    throw invalid(`must have a url, a secret and nothing else for ${name}`);
  const [, base64 = ""] = /^(?:whsec_)?([A-Za-z0-9+/]+={0,2})$/.exec(secret) ?? [];
  const bytes = Buffer.from(base64, "base64");
  if (bytes.length < secretBytesMin) throw invalid(`needs a secret of ${secretBytesMin} bytes or more in Base64 for ${name}`);
  const address = webhookUrl(url);
  return (body, signal) => deliver(address, bytes, { id: `msg_${hash("sha256", body).slice(0, 32)}`, body }, clock, signal);
}

/** No error shows a part of the text, because it has secrets. */
export function parseTargets(json: string, clock: Clock): Map<string, Target> {
  let document: unknown;
  try {
    document = JSON.parse(json);
  } catch {
    throw invalid("is not JSON");
  }
  if (typeof document !== "object" || document === null || Array.isArray(document)) throw invalid("is not a JSON object");
  return new Map(Object.entries(document).map(([name, value]) => [name, targetOf(name, value, clock)]));
}
