/**
 * Gets the token with which cfs logs in at a mail server (RFC 6749, section 4.4). Mails are rare,
 * so each gets a new one. nodemailer has no such grant, and would pass by the check of addresses.
 *
 * Invariant: no error quotes the secret or a token.
 */
import type { Clock } from "@cfs/core";
import { fetchOutside } from "@cfs/rpc/outside";
import type { OauthClient, Route } from "./book.ts";
import { connectionFailure, deliveryMs, failure, textOf } from "./failure.ts";

function fieldsOf(text: string): Readonly<Record<string, unknown>> {
  try {
    return { ...(JSON.parse(text) as object) };
  } catch {
    return {};
  }
}

export async function oauthToken(
  clock: Pick<Clock, "after">,
  { url: address, id, scope }: OauthClient,
  { password, ca }: Route,
  signal: AbortSignal,
): Promise<string> {
  const url = new URL(address);
  const body = new URLSearchParams({ grant_type: "client_credentials", client_id: id, client_secret: password, scope }).toString();
  const headers = { "content-type": "application/x-www-form-urlencoded", accept: "application/json" };
  const request = { method: "POST", headers, body, ca, signal, what: "a provider of tokens", timeoutMs: deliveryMs } as const;
  const { status, text } = await fetchOutside(clock, url, request).catch((reason: unknown) => {
    throw connectionFailure(url.host, textOf(reason));
  });
  const { access_token: token, error, error_description: description } = fieldsOf(text);
  if (status === 200 && typeof token === "string" && /^[!-~]{1,16384}$/.test(token)) return token;
  // The rest of a description may quote the request. Microsoft begins it with a code to look up.
  const codes = [error, description].flatMap((one) => (typeof one === "string" && /^(?:[a-z_]{1,40}$|AADSTS\d{1,9})/.exec(one)?.[0]) || []);
  const why = [`status ${status}`, ...codes.filter((code) => !password.includes(code))].join(", ");
  const next = "check --oauth-url and --oauth-client, and whether the secret has expired";
  throw failure(`${url.host} gives no token (${why})`, status === 429 || status >= 500 ? "try again later" : next);
}
