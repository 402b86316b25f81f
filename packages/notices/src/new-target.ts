/**
 * Checks what a person has given for a target.
 *
 * Invariant: no error quotes a URL or a password.
 */
import { X509Certificate } from "node:crypto";
import { domainToASCII } from "node:url";
import { CfsError } from "@cfs/core";
import { kinds } from "./book.ts";
import type { Kind, Route } from "./book.ts";
import { lineOf } from "./trouble-watch.ts";

type OauthWords = { readonly [Name in "oauthUrl" | "oauthClient" | "oauthScope"]?: string | undefined };

/** As NoticeAddRequest in notices.proto. */
export interface NewTarget extends Pick<Route, "to" | "from"> {
  readonly name: string;
  /** Empty: a webhook, whose host decides the format. */
  readonly kind: string;
  readonly key?: (Pick<Route, "url" | "user" | "password" | "dashboard" | "ca"> & OauthWords) | null | undefined;
  readonly replaces: boolean;
}

export const smtpPorts: Readonly<Record<string, number>> = { "smtps:": 465, "smtp:": 587, "smtp+plain:": 25 };
const wordByHost: readonly (readonly [host: RegExp, word: string])[] = [
  [/^hooks\.slack\.com$/, "slack"],
  [/^ntfy\.sh$/, "ntfy"],
  [/\.api\.powerplatform\.com$/, "teams"],
];
const microsoftScope = "https://outlook.office365.com/.default";
const recipientsMax = 20;

function refuse(text: string, next: string): never {
  throw new CfsError("INVALID", text, { details: { next } });
}

function oneLine(text: string, what: string, bytesMax: number): string {
  if (Buffer.byteLength(text) > bytesMax || /\p{Cc}/u.test(text))
    refuse(`${what} must be one line of at most ${bytesMax} bytes`, `give only ${what}`);
  return text;
}

function urlOf(text: string, what: string, protocols: readonly string[], example: string): URL {
  const url = /\s/.test(oneLine(text.trim(), what, 2_048)) ? null : URL.parse(text.trim());
  if (url === null || url.hostname === "" || !protocols.includes(url.protocol))
    refuse(`${what} must be a URL that begins with ${protocols.map((one) => `${one}//`).join(" or ")}`, `for example: ${example}`);
  return url;
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return refuse("the URL has a % that begins no escape", "write it as %25");
  }
}

/** Also takes "Name <address>", as mail programs copy it. */
function addressOf(text: string): string {
  const bare = text.length > 320 ? "" : (/^[^<>@\p{Cc}]*<(.*)>$/u.exec(text.trim())?.[1] ?? text.trim());
  const [, local, domain = ""] = /^(?:mailto:)?([\w.!#$%&'*+/=?^`{|}~-]{1,64})@([\p{L}\p{N}.-]+)$/u.exec(bare) ?? [];
  if (local === undefined || !/^[a-z\d-]+(\.[a-z\d-]+)*$/.test(domainToASCII(domain)))
    refuse(`${text.includes("://") ? "a URL" : `"${lineOf(text, 80)}"`} is no mail address`, "for example: ops@example.org");
  return `${local}@${domainToASCII(domain)}`;
}

function caOf(text: string): string {
  if (text === "") return "";
  const next = "give only the certificate of the authority, which begins with -----BEGIN CERTIFICATE-----";
  if (text.length > 16_384) refuse("the certificates have more than 16 KiB", next);
  try {
    const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g) ?? [""];
    return blocks.map((block) => new X509Certificate(block.replaceAll(/\s*\n\s*/g, "\n")).toString()).join("");
  } catch {
    return refuse("the authority is no certificate in PEM", next);
  }
}

function dashboardOf(text: string): string {
  return text === "" ? "" : urlOf(text, "the dashboard", ["https:", "http:"], "https://cfs.example.org:9401").origin;
}

function oauthOf({ oauthUrl = "", oauthClient = "", oauthScope = "" }: OauthWords, kind: Kind, password: string): Pick<Route, "oauth"> {
  if (oauthUrl + oauthClient + oauthScope === "") return {};
  if (kind !== "mail") refuse("only a mail server takes OAuth", "leave its options out");
  if ([oauthUrl, oauthClient.trim(), password].includes(""))
    refuse("OAuth needs a URL for tokens, a client and its secret", "give --oauth-url, --oauth-client and --password-file");
  const url = urlOf(oauthUrl, "the URL for tokens", ["https:"], "https://login.microsoftonline.com/TENANT/oauth2/v2.0/token");
  const [id, scope] = [oneLine(oauthClient.trim(), "the client", 320), oneLine(oauthScope.trim(), "the scope", 2_048)];
  return { oauth: { url: url.href, id, scope: scope || microsoftScope } };
}

export interface CheckedTarget {
  readonly kind: Kind;
  readonly shown: string;
  readonly route: Route;
}

function mailTarget(url: URL, route: Route): CheckedTarget {
  const { user, password } = route;
  if (url.pathname.length > 1 || url.search + url.hash !== "")
    refuse("the URL of a mail server ends with its host or port", "give a password with --password-file");
  if (route.to.length < 1 || route.to.length > recipientsMax)
    refuse(`a mail needs 1 to ${recipientsMax} recipients`, "name them with --mail");
  if ((user === "") !== (password === "")) refuse("a login needs both a user and a password", "give --user and --password-file");
  if (password !== "" && url.protocol === "smtp+plain:")
    refuse(
      "cfs sends no password to a mail server without TLS",
      "leave out the user and the password; if the server has TLS, use smtps:// or smtp://",
    );
  const to = [...new Set(route.to.map(addressOf))];
  // Most providers accept only the address of the account as the sender.
  const from = addressOf(route.from || (user.includes("@") ? user : (to[0] as string)));
  return { kind: "mail", shown: `${to.join(", ")} by ${url.protocol}//${url.host}`, route: { ...route, to, from } };
}

export function checkedTarget({ name, kind: word, key, to, from }: NewTarget): CheckedTarget {
  if (!/^[a-z\d][\w.-]{0,63}$/i.test(name)) refuse("the name of a target has 1 to 64 letters, digits and . _ -", "for example: ops");
  const url =
    word === "mail"
      ? urlOf(key?.url ?? "", "the mail server", Object.keys(smtpPorts), "smtps://mail.example.org")
      : urlOf(key?.url ?? "", "the address", ["https:", "http:"], "https://hooks.example.org/cfs");
  const meant = word || (wordByHost.find(([host]) => host.test(url.hostname))?.[1] ?? "json");
  const kind = meant === "teams" ? "json" : kinds.find((one) => one === meant);
  if (kind === undefined) refuse("this kind of target is not known", `use one of: ${kinds.join(", ")}, teams`);
  const user = oneLine(key?.user || decoded(url.username), "the user", 320);
  const password = oneLine(key?.password || decoded(url.password), "the password", 2_048);
  [url.username, url.password] = ["", ""];
  const more = { ...oauthOf(key ?? {}, kind, password), ...(meant === "teams" && ({ form: "teams" } as const)) };
  const route = { url: url.href, user, password, to, from, ca: caOf(key?.ca ?? ""), dashboard: dashboardOf(key?.dashboard ?? ""), ...more };
  if (kind === "mail") return mailTarget(url, route);
  if (to.length > 0 || from !== "") refuse("only a mail has a sender and recipients", "leave them out");
  if (user === "" && /[^!-~]/.test(password)) refuse("a token has only ASCII characters, and no blank", "for a password, also give --user");
  if (kind === "ntfy" && url.pathname === "/") refuse("the URL for ntfy lacks its topic", "for example: https://ntfy.example.org/TOPIC");
  return { kind, shown: `${url.origin}/…`, route };
}
