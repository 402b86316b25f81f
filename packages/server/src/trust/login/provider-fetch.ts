/**
 * The requests of the OIDC library, with what real providers need beyond the standard.
 *
 * Invariant: no refusal that it passes on repeats a secret of its request.
 */
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { LoginProvider } from "@cfs/namespace";
import { providerUrlOf } from "@cfs/trust";
import type { OpenId } from "@cfs/trust";
import { fetchFromIssuer } from "../issuer-fetch.ts";
import type { IssuerAnswer, IssuerRequest } from "../issuer-fetch.ts";

const secretFields = ["code", "device_code", "code_verifier"];

function fieldsOf({ text }: IssuerAnswer): Record<string, unknown> {
  try {
    return { ...(JSON.parse(text) as object) };
  } catch {
    return {};
  }
}

/** Moves the client secret from the form to the header (RFC 6749, 2.3.1). */
function withBasicAuth(request: IssuerRequest): IssuerRequest {
  const form = new URLSearchParams(request.body);
  const pair = ["client_id", "client_secret"].map((name) => encodeURIComponent(form.get(name) ?? "")).join(":");
  form.delete("client_secret");
  return { ...request, body: form.toString(), headers: { ...request.headers, authorization: `Basic ${btoa(pair)}` } };
}

function standardText(answer: IssuerAnswer, secrets: readonly string[]): string {
  const fields = fieldsOf(answer);
  const { error_description: description, verification_url: url } = fields;
  if (typeof description === "string")
    return JSON.stringify({ ...fields, error_description: secrets.reduce((text, one) => text.replaceAll(one, "..."), description) });
  // The word of Google.
  return url === undefined ? answer.text : JSON.stringify({ verification_uri: url, ...fields });
}

export function providerFetch(clock: Pick<Clock, "after">, { issuer, ca }: LoginProvider, secret: string): OpenId.CustomFetch {
  let isBasic = false;
  // Authelia announces both ways for the secret, and allows each client only one.
  const sendWithSecret = async (target: URL, request: IssuerRequest): Promise<IssuerAnswer> => {
    const first = isBasic ? null : await fetchFromIssuer(clock, target, request);
    if (first !== null && fieldsOf(first)["error"] !== "invalid_client") return first;
    const second = await fetchFromIssuer(clock, target, withBasicAuth(request));
    isBasic = !["invalid_client", "invalid_request"].includes(String(fieldsOf(second)["error"]));
    return isBasic ? second : (first ?? second);
  };
  return async (url, { method, headers, body }) => {
    const form = body instanceof URLSearchParams ? body : new URLSearchParams();
    const [target, sent] = [providerUrlOf(url, issuer), { ca, method, headers, body: form.toString() }];
    const secrets = [secret, headers["authorization"]?.split(" ")[1], ...secretFields.map((name) => form.get(name))].flatMap(
      (one) => one || [],
    );
    try {
      const answer = await (form.has("client_secret") ? sendWithSecret(target, sent) : fetchFromIssuer(clock, target, sent));
      if (answer.status >= 500) throw new CfsError("UNREACHABLE", `${target.origin} answers with status ${answer.status}`);
      return new Response(standardText(answer, secrets) || null, { status: answer.status, headers: { "content-type": answer.type } });
    } catch (reason) {
      const why = reason instanceof CfsError ? reason.text : (reason as Error).message || "no connection";
      const next = "try again later, or check --issuer and --ca; the link of cfs admin dashboard needs no provider";
      throw new CfsError("UNREACHABLE", `the login provider does not answer: ${why}`, { details: { next } });
    }
  };
}
