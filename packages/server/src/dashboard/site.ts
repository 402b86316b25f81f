/**
 * Everything below /dashboard/: the files of the page, sign-in, and the calls of the page.
 *
 * Invariants: only the files, the address of this server and the ways in are open. Without TLS,
 * the peer and the Host header must be loopback, so a name that somebody has pointed at 127.0.0.1
 * gets nothing. Without certificates, the peer must also be an admitted user. Calls are POST
 * requests from the page's own origin. Only a download is a GET, whose address such a call has
 * given out.
 */
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AdminService, TransferPlanReply } from "@cfs/api";
import { CfsError, formatAddress, withoutCallNames } from "@cfs/core";
import { Admission, peerUserOf } from "@cfs/native";
import type { CallContext, Handlers } from "@cfs/rpc";
import { transferCalls, TransferRoutes } from "./transfer-routes.ts";
import type { TransferParts } from "./transfer-routes.ts";
import { identityOfLogin } from "../trust/login/login-standing.ts";
import { peerName } from "../trust/cluster-trust.ts";
import type { AddressReply, LoginStart, Refusal, SignInReply } from "./contract.ts";
import { shownIssuers } from "./issuers.ts";
import { jsonCall, type JsonCallParts, readJson } from "./json-call.ts";
import { lostAccess, spareLinks } from "./links.ts";
import type { LinkParts } from "./links.ts";
import { readManualFile } from "./manual-files.ts";
import { shownVisitor } from "./me.ts";
import type { PageFile } from "./page-files.ts";
import { sendJson } from "./send-json.ts";
import { signInMs } from "./sign-ins.ts";
import type { SignInSecrets, Visitor } from "./sign-ins.ts";

export interface SiteParts extends LinkParts, TransferParts {
  readonly calls: Handlers<AdminService>;
  readonly trustCalls?: JsonCallParts["trustCalls"];
  /** Who gets anything while there are no certificates. Default: root and the own user. */
  readonly admission?: Admission | undefined;
  readonly files: ReadonlyMap<string, PageFile>;
  /** Servers on one host need different cookies, because cookies know no ports. */
  readonly nodeId: string;
  /** HOST:PORT at which commands reach this server. */
  readonly address: () => string;
}

interface Visit {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
  readonly isSecure: boolean;
  readonly peer: string;
}

const base = "/dashboard/";
const api = `${base}api/`;
const downloads = `${api}download/`;
/** Longer than the time limit of a query. */
const callTimeoutMs = 120_000;
const guardHeaders: Readonly<Record<string, string>> = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'",
  "referrer-policy": "no-referrer",
  "x-content-type-options": "nosniff",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "cache-control": "no-store",
};
const hostPattern = /^([a-z0-9._-]{1,253}|\[[0-9a-f:.]{2,45}\])(:\d{1,5})?$/i;
const loopbackPattern = /^(localhost|\[?::1\]?|(::ffff:)?127(\.\d{1,3}){3})$/i;
const statusByCode: Readonly<Record<string, number>> = {
  INVALID: 400,
  KEY_REJECTED: 401,
  KEY_EXPIRED: 401,
  KEY_REVOKED: 401,
  NOT_PERMITTED: 403,
  NOT_FOUND: 404,
};

export class DashboardSite {
  readonly #parts: SiteParts;
  readonly #transfers: TransferRoutes;
  readonly #admission: Admission;

  constructor(parts: SiteParts) {
    this.#parts = parts;
    this.#admission = parts.admission ?? new Admission();
    this.#transfers = new TransferRoutes(parts);
  }

  owns(path: string): boolean {
    return path === "/" || `${path}/`.startsWith(base);
  }

  async answer(request: IncomingMessage, response: ServerResponse, path: string, isSecure: boolean): Promise<void> {
    for (const [name, value] of Object.entries(guardHeaders)) response.setHeader(name, value);
    const { remoteAddress = "", remotePort = 0 } = request.socket;
    const [host, name = ""] = hostPattern.exec(request.headers.host ?? "") ?? [];
    if (host === undefined) return sendText(response, 400, "the Host header names no host");
    if (!isSecure && !(loopbackPattern.test(remoteAddress) && loopbackPattern.test(name))) {
      if (this.#parts.trust !== null) return void response.writeHead(302, { location: `https://${host}${base}` }).end();
      return sendText(response, 403, "this server has no certificates, so its dashboard is only at 127.0.0.1; see: cfs admin dashboard");
    }
    const refusal = this.#parts.trust === null ? this.#admission.refusal(peerUserOf(request.socket), "this server") : null;
    if (refusal !== null) return sendText(response, 403, refusal.text);
    if (!path.startsWith(base)) return void response.writeHead(302, { location: base }).end();
    const visit = { request, response, isSecure, peer: formatAddress({ host: remoteAddress, port: remotePort }) };
    if (!path.startsWith(api)) return this.#sendFile(visit, path.slice(base.length));
    const allow = path.startsWith(downloads) ? "GET" : "POST";
    if (request.method !== allow) return void response.writeHead(405, { allow }).end();
    try {
      if (allow === "GET") return this.#transfers.send(path.slice(downloads.length), this.#secretsOf(visit).cookie, response);
      if (request.headers.origin !== `${isSecure ? "https" : "http"}://${host}`)
        throw new CfsError("NOT_PERMITTED", "this request does not come from the dashboard's own page");
      sendJson(response, 200, await this.#call(visit, path.slice(api.length)));
    } catch (reason) {
      const { code, text, details } = CfsError.from(reason);
      const message = withoutCallNames(text);
      sendJson(response, statusByCode[code] ?? 503, { code, message, next: String(details["next"] ?? "") } satisfies Refusal);
    }
  }

  async #sendFile({ request, response }: Visit, name: string): Promise<void> {
    if (request.method !== "GET" && request.method !== "HEAD") return void response.writeHead(405, { allow: "GET, HEAD" }).end();
    const { files } = this.#parts;
    if (files.size === 0) return sendText(response, 503, "the dashboard is not built; run `pnpm dashboard`, and start the server again");
    const inManual = /^manual(?:\/|$)(.*)/.exec(name);
    // The page itself knows which pages there are.
    const file = inManual ? await readManualFile(inManual[1] || "README.html") : files.get(name.includes(".") ? name : "index.html");
    if (file === undefined) return sendText(response, 404, "the dashboard has no such file");
    const headers = { "content-type": file.type, etag: file.tag, "cache-control": "no-cache" };
    if (request.headers["if-none-match"] === file.tag) response.writeHead(304, headers).end();
    else response.writeHead(200, { ...headers, "content-length": file.bytes.length }).end(file.bytes);
  }

  async #call(visit: Visit, name: string): Promise<unknown> {
    const { signIns, calls } = this.#parts;
    if (name === "address") return this.#address;
    if (name === "login-begin" || name === "login-finish") return this.#logIn(visit, name);
    if (name === "sign-in") return this.#signIn(visit, (await readJson(visit.request))["secret"]);
    const secrets = this.#secretsOf(visit);
    const visitor = this.#admitted(signIns.visitorOf(secrets), "this browser is not signed in");
    if (name === "upload-piece") return this.#transfers.receive(visit.request, secrets.cookie);
    const json = await readJson(visit.request);
    if (name === "sign-out") {
      signIns.end(secrets);
      // The other servers learn of it, so that the spare links of this browser end too.
      if (visitor.login?.isBrowser === true) this.#parts.trust?.logins.store.saveLater({ ...visitor.login, isSignedOut: true });
      this.#setCookie(visit, "; Max-Age=0");
      return {};
    }
    if (name === "me") return shownVisitor(this.#parts.trust, visitor);
    if (name === "issuers") return shownIssuers(this.#parts.trust, visitor);
    const gone = new AbortController();
    visit.response.once("close", () => gone.abort(new CfsError("INTERRUPTED", "the browser is gone")));
    const cancel = this.#parts.clock.after(callTimeoutMs, () => gone.abort(new CfsError("TIMED_OUT", "the call took too long")));
    const context: CallContext = { signal: gone.signal, peer: visit.peer, isForwarded: false, identity: visitor.identity };
    try {
      if (name === "spare-links") return await spareLinks(this.#parts, visitor, (await calls.nodeList({}, context)).nodes);
      if (!transferCalls.includes(name)) return await jsonCall(this.#parts, name, json, context);
      return await this.#transfers.call(name, json, {
        visitor,
        cookie: secrets.cookie,
        peer: visit.peer,
        address: (visit.request.socket.remoteAddress ?? "").replace(/^::ffff:(?=\d+\.)/, ""),
        lostAccess: this.#watchOf(secrets),
        plan: (request) => jsonCall(this.#parts, "transferPlan", request, context) as Promise<TransferPlanReply>,
      });
    } catch (reason) {
      // Another server has rejected this one. The page must not take that for its own sign-out.
      const error = CfsError.from(reason);
      throw statusByCode[error.code] === 401 ? new CfsError("UNREACHABLE", error.text, { details: error.details }) : error;
    } finally {
      cancel();
    }
  }

  #watchOf(secrets: SignInSecrets): () => CfsError | null {
    return () => {
      const visitor = this.#parts.signIns.visitorOf(secrets);
      return visitor === null ? new CfsError("KEY_REJECTED", "the sign-in has ended") : lostAccess(this.#parts, visitor);
    };
  }

  get #address(): AddressReply {
    const issuer = this.#parts.trust?.logins.settings.info?.issuer;
    return { address: this.#parts.address(), provider: issuer && new URL(issuer).host };
  }

  async #logIn(visit: Visit, name: "login-begin" | "login-finish"): Promise<LoginStart | SignInReply> {
    const { trust, clock } = this.#parts;
    const { handle, query, asksAnew } = await readJson(visit.request);
    if (trust === null) throw new CfsError("NOT_FOUND", "a server without certificates has no login provider");
    if (name === "login-begin") return trust.logins.beginInBrowser(visit.request.headers.origin ?? "", asksAnew === true, visit.peer);
    if (typeof handle !== "string" || typeof query !== "string")
      throw new CfsError("INVALID", "the end of a login needs its handle and a query");
    const login = await trust.logins.finishInBrowser(handle, query, visit.peer);
    const identity = identityOfLogin(trust.cluster.book.people, login);
    return this.#begin(visit, { identity, login, keyring: trust.cluster.label, untilMs: clock.monotonicMs() + signInMs });
  }

  #admitted(visitor: Visitor | null, whyNone: string): Visitor {
    if (visitor === null) throw new CfsError("KEY_REJECTED", whyNone);
    const loss = lostAccess(this.#parts, visitor);
    if (loss !== null) throw loss;
    return visitor;
  }

  async #signIn(visit: Visit, secret: unknown): Promise<SignInReply> {
    const { signIns, trust } = this.#parts;
    const fact = { did: "sign in", object: "dashboard" };
    let visitor: Visitor;
    try {
      visitor = this.#admitted(typeof secret === "string" ? signIns.useLink(secret) : null, "the link has expired, or was used before");
    } catch (reason) {
      trust?.check.reject(CfsError.from(reason), { ...fact, who: visit.peer });
      throw reason;
    }
    if (visitor.identity !== null)
      await trust?.audit.write({ ...fact, who: `${peerName(visitor.identity)} at ${visit.peer}`, result: "ok" });
    return this.#begin(visit, visitor);
  }

  #begin(visit: Visit, visitor: Visitor): SignInReply {
    const { signIns, clock } = this.#parts;
    const { cookie, proof } = signIns.begin(visitor);
    this.#setCookie(visit, `${cookie}; Max-Age=${Math.ceil((visitor.untilMs - clock.monotonicMs()) / 1000)}`);
    return { proof };
  }

  #cookieName({ isSecure }: Visit): string {
    return `${isSecure ? "__Secure-" : ""}cfs-${this.#parts.nodeId.slice(0, 8)}`;
  }

  #setCookie(visit: Visit, value: string): void {
    const secure = visit.isSecure ? "; Secure" : "";
    visit.response.setHeader("set-cookie", `${this.#cookieName(visit)}=${value}; Path=${api}; HttpOnly; SameSite=Strict${secure}`);
  }

  #secretsOf(visit: Visit): SignInSecrets {
    const { cookie = "", "x-cfs-proof": proof = "" } = visit.request.headers;
    const start = `${this.#cookieName(visit)}=`;
    const own = cookie.split("; ").find((pair) => pair.startsWith(start)) ?? "";
    return { cookie: own.slice(start.length), proof: String(proof) };
  }
}

function sendText(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { "content-type": "text/plain; charset=utf-8" }).end(`${text}\n`);
}
