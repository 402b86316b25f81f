/**
 * Speaks OIDC with the login provider: the code flow with PKCE, and the device flow.
 *
 * Invariants: each request obeys the limits of `fetchFromIssuer`. No error has a token, a code or
 * the client secret in it. The library is loaded when it is first needed.
 */
import { CfsError, shownText } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { LoginProvider } from "@cfs/namespace";
import { claimsIn, groupsOf, hasTooManyGroups, loadOpenId, providerUrlOf, shownClaim } from "@cfs/trust";
import type { Claims, OpenId } from "@cfs/trust";
import { providerFetch } from "./provider-fetch.ts";

export interface CodeChecks {
  readonly redirectUri: string;
  readonly pkceCodeVerifier: string;
  readonly expectedState: string;
  readonly expectedNonce: string;
}

/** What the token endpoint gets with each poll. */
export type DeviceProof = Readonly<Record<string, string>>;

type Tokens = OpenId.TokenEndpointResponse & OpenId.TokenEndpointResponseHelpers;

const descriptionCharsMax = 400;
const checkSettings = "an administrator can compare the client at the provider with: cfs admin login-provider show";

/** The library throws a TypeError for some bad answers, which must not count as a defect. */
function refuse(reason: unknown): never {
  const { cause, error, error_description: description, message } = reason as Error & Claims;
  if (reason instanceof CfsError) throw reason;
  if (cause instanceof CfsError) throw cause;
  // Entra ID has few codes, and gives the real cause only here.
  const said =
    typeof description === "string"
      ? `; the provider says: ${shownText(description.slice(0, descriptionCharsMax).replaceAll(/\s+/g, " "))}`
      : "";
  // The second is the word of Entra ID.
  if (error === "access_denied" || error === "authorization_declined")
    throw new CfsError("ACCESS_DENIED", `the login was denied at the provider${said}`, {
      details: { next: "begin again, or ask who runs the provider" },
    });
  if (error === "expired_token" || error === "invalid_grant")
    throw new CfsError("KEY_EXPIRED", `the code of this login has expired, or was used before${said}`, {
      details: { next: "begin again" },
    });
  if (error === "invalid_client" || error === "unauthorized_client") {
    const next = "an administrator must check --client-id and --client-secret-file, and that the provider allows this flow";
    throw new CfsError("KEY_REJECTED", `the login provider refuses the client of cfs: ${error}${said}`, { details: { next } });
  }
  const why = shownClaim(error ?? (cause instanceof Error ? cause.message : message));
  throw new CfsError("KEY_REJECTED", `the answer of the login provider is of no use: ${why}${said}`, { details: { next: checkSettings } });
}

function otherIssuer(issuer: unknown): CfsError {
  return new CfsError("INVALID", `the provider calls itself ${shownClaim(issuer)}; give exactly that as --issuer`);
}

function refuseDiscovery(reason: unknown): never {
  const { cause } = reason as { readonly cause?: { readonly attribute?: unknown; readonly body?: Claims } };
  if (cause?.attribute === "issuer") throw otherIssuer(cause.body?.["issuer"]);
  return refuse(reason);
}

export class ProviderClient {
  readonly #library: typeof OpenId;
  readonly #config: OpenId.Configuration;
  readonly #provider: LoginProvider;

  private constructor(library: typeof OpenId, config: OpenId.Configuration, provider: LoginProvider) {
    this.#library = library;
    this.#config = config;
    this.#provider = provider;
  }

  static async discover(clock: Pick<Clock, "after">, provider: LoginProvider, secret: string): Promise<ProviderClient> {
    const library = await loadOpenId();
    const authenticate: OpenId.ClientAuth = (server, ...rest) => {
      // Providers disagree on how the header of the other method is escaped.
      const methods = server.token_endpoint_auth_methods_supported;
      const withSecret = methods?.includes("client_secret_post") === true ? library.ClientSecretPost : library.ClientSecretBasic;
      return (secret === "" ? library.None() : withSecret(secret))(server, ...rest);
    };
    // `providerUrlOf` allows http only on loopback.
    // oxlint-disable-next-line typescript/no-deprecated -- The library marks it so to make it stand out.
    const execute = [library.allowInsecureRequests, library.enableNonRepudiationChecks];
    const options = { execute, [library.customFetch]: providerFetch(clock, provider, secret) };
    const metadata = { [library.clockTolerance]: 60 };
    const config = await library
      .discovery(new URL(provider.issuer), provider.clientId, metadata, authenticate, options)
      .catch(refuseDiscovery);
    const found = config.serverMetadata();
    if (found.issuer !== provider.issuer) throw otherIssuer(found.issuer);
    for (const url of [found.authorization_endpoint, found.token_endpoint, found.jwks_uri]) providerUrlOf(url, provider.issuer);
    return new ProviderClient(library, config, provider);
  }

  get hasDeviceFlow(): boolean {
    return this.#config.serverMetadata().device_authorization_endpoint !== undefined;
  }

  /** Some providers refuse a scope that they do not know. */
  get usualScopes(): string[] {
    const offered = this.#config.serverMetadata().scopes_supported;
    return Array.isArray(offered) ? ["profile", "email", "groups"].filter((scope) => offered.includes(scope)) : ["profile", "email"];
  }

  /** `asksAnew`: the provider shall not just take the account that the browser has used last. */
  async beginCode(redirectUri: string, asksAnew: boolean): Promise<{ readonly url: string; readonly checks: CodeChecks }> {
    const library = this.#library;
    const checks = {
      redirectUri,
      pkceCodeVerifier: library.randomPKCECodeVerifier(),
      expectedState: library.randomState(),
      expectedNonce: library.randomNonce(),
    };
    const url = library.buildAuthorizationUrl(this.#config, {
      redirect_uri: redirectUri,
      scope: this.#provider.scopes,
      state: checks.expectedState,
      nonce: checks.expectedNonce,
      code_challenge: await library.calculatePKCECodeChallenge(checks.pkceCodeVerifier),
      code_challenge_method: "S256",
      ...(asksAnew && { prompt: "login" }),
    });
    return { url: url.href, checks };
  }

  /** `query`: with which the provider has sent the browser back. */
  async finishCode({ redirectUri, ...checks }: CodeChecks, query: string): Promise<Claims> {
    const url = new URL(redirectUri);
    url.search = query;
    return this.#claimsOf(await this.#library.authorizationCodeGrant(this.#config, url, checks).catch(refuse));
  }

  async beginDevice(): Promise<{ readonly begun: OpenId.DeviceAuthorizationResponse; readonly proof: DeviceProof }> {
    if (!this.hasDeviceFlow)
      throw new CfsError("NOT_SUPPORTED", "the login provider has no device flow", {
        details: { next: "turn it on there, or use the dashboard" },
      });
    const library = this.#library;
    const scope = this.#provider.scopes;
    try {
      const begun = await library.initiateDeviceAuthorization(this.#config, { scope });
      return { begun, proof: { device_code: begun.device_code } };
    } catch (reason) {
      if ((reason as { readonly error?: unknown }).error !== "invalid_request") refuse(reason);
    }
    // The standard has no PKCE in this flow. Keycloak demands it if the client enforces it.
    const verifier = library.randomPKCECodeVerifier();
    const challenge = { code_challenge: await library.calculatePKCECodeChallenge(verifier), code_challenge_method: "S256" };
    const begun = await library.initiateDeviceAuthorization(this.#config, { scope, ...challenge }).catch(refuse);
    return { begun, proof: { device_code: begun.device_code, code_verifier: verifier } };
  }

  /** Asks once, because the command does the waiting. */
  async finishDevice(proof: DeviceProof): Promise<Claims | "authorization_pending" | "slow_down"> {
    try {
      const grant = "urn:ietf:params:oauth:grant-type:device_code";
      return await this.#claimsOf(await this.#library.genericGrantRequest(this.#config, grant, proof));
    } catch (reason) {
      const { error } = reason as { readonly error?: unknown };
      return error === "authorization_pending" || error === "slow_down" ? error : refuse(reason);
    }
  }

  /** Many providers keep the ID token small, and tell the groups only when they are asked. */
  async #claimsOf(tokens: Tokens): Promise<Claims> {
    const claims = tokens.claims();
    if (claims === undefined)
      throw new CfsError("KEY_REJECTED", "the login provider gave no ID token", { details: { next: checkSettings } });
    const { groupsClaim, clientId } = this.#provider;
    const isComplete = (known: Claims): boolean => groupsOf(known, groupsClaim).length > 0 || hasTooManyGroups(known, groupsClaim);
    let all: Claims = claims;
    if (!isComplete(all) && this.#config.serverMetadata().userinfo_endpoint !== undefined)
      all = { ...claims, ...(await this.#library.fetchUserInfo(this.#config, tokens.access_token, claims.sub).catch(refuse)) };
    if (isComplete(all)) return all;
    // Keycloak has the roles only here. Like the userinfo, it came straight from the provider.
    const access = await claimsIn(tokens.access_token).catch((): Claims => ({}));
    const isOwn = access["iss"] === claims.iss && access["sub"] === claims.sub && access["azp"] === clientId;
    const groups = isOwn ? groupsOf(access, groupsClaim) : [];
    return groups.length > 0 ? { ...all, [groupsClaim]: groups } : all;
  }
}
