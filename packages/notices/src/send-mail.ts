/** One mail over a connection of its own. This file and nodemailer load with the first mail. */
import { once } from "node:events";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { hostname as ownHostname } from "node:os";
import type { CfsError, Clock } from "@cfs/core";
import { allowedLookup, linkLocalRefusal, trustIn } from "@cfs/rpc/outside";
import { createTransport } from "nodemailer";
import type { Route } from "./book.ts";
import { connectionFailure, deliveryMs, failure, textOf } from "./failure.ts";
import type { Message } from "./message.ts";
import { smtpPorts } from "./new-target.ts";
import { oauthToken } from "./oauth-token.ts";

interface SmtpError {
  readonly code?: string;
  readonly command?: string;
  readonly response?: string;
  readonly responseCode?: number;
  readonly recipient?: string;
}

/** What XOAUTH2 sends. */
const bearerLine = (user: string, token: string): string => `user=${user}\u0001auth=Bearer ${token}\u0001\u0001`;

/** For a host without a domain, nodemailer would say [127.0.0.1], which Google's relay refuses. */
export function greetingName(host: string, from: string): string {
  const labels = host.toLowerCase().match(/[a-z\d]+(?:-+[a-z\d]+)*/g) ?? [];
  const [first = "localhost"] = labels;
  if (first !== "localhost" && host.includes(".") && labels.length > 1) return labels.join(".");
  return `${first === "localhost" ? "cfs" : first}.${from.split("@")[1]}`;
}

/** A server may quote what it has got. */
function withoutPassword(text: string, { user, password }: Route): string {
  if (password === "") return text;
  const encoded = [`\0${user}\0${password}`, bearerLine(user, password), password].map((one) => Buffer.from(one).toString("base64"));
  return [...encoded, password].reduce((rest, form) => rest.replaceAll(form, "…"), text);
}

function mailFailure(place: string, route: Route, reason: unknown): CfsError {
  const { code, command, response = "", responseCode, recipient = route.to.join(", ") } = reason as SmtpError;
  const refuses = (what: string, next: string): CfsError => failure(`${place} refuses ${what}: ${withoutPassword(response, route)}`, next);
  const other = new URL(route.url).protocol === "smtps:" ? "with STARTTLS, use smtp://; for one " : "";
  const withoutTls = `check the port; for a mail server ${other}without TLS, use smtp+plain://`;
  if (responseCode === undefined) return connectionFailure(place, withoutPassword(textOf(reason), route), withoutTls);
  if (command === "STARTTLS") return refuses("STARTTLS", withoutTls);
  if (responseCode < 500) return refuses("the mail for now", "try again later");
  if (code === "EAUTH" && route.oauth !== undefined) return refuses("the token", "check that the client may send as the mailbox in --user");
  if (code === "EAUTH")
    return refuses("the user or the password", "check both; some providers need a password for apps, and Microsoft 365 needs --oauth-url");
  if (responseCode === 530) return refuses("mail without a login", "give --user and --password-file");
  if (command === "MAIL FROM") return refuses(`the sender ${route.from}`, "name another one with --from");
  if (command === "RCPT TO") return refuses(`the recipient ${recipient}`, "check the address, and whether the server needs a login");
  return refuses("the mail", "see the log of the mail server");
}

/** Returns the errors of the recipients that were rejected. */
async function converse(
  connection: Socket,
  host: string,
  protocol: string,
  route: Route,
  { id, title, text }: Message,
): Promise<readonly unknown[]> {
  const { user, password: pass, from, to, ca } = route;
  await once(connection, "connect");
  const auth = { user, ...(route.oauth === undefined ? { pass } : { type: "OAuth2" as const, accessToken: pass }) };
  const transport = createTransport({
    connection,
    name: greetingName(ownHostname(), from),
    host,
    secure: protocol === "smtps:",
    requireTLS: protocol === "smtp:",
    ignoreTLS: protocol === "smtp+plain:",
    tls: { secureContext: trustIn(ca) },
    ...(user !== "" && { auth, forceAuth: true }),
  });
  const head = { messageId: `<${id}@${from.split("@")[1]}>`, headers: { "Auto-Submitted": "auto-generated" } };
  const sent = (await transport.sendMail({
    ...head,
    from: { name: "cfs", address: from },
    to: to.map((address) => ({ name: "", address })),
    subject: title,
    text: `${text}\n`,
  })) as { readonly rejectedErrors?: readonly unknown[] };
  return sent.rejectedErrors ?? [];
}

/** Resolves with an error if only some recipients have got it. */
export async function sendMail(clock: Pick<Clock, "after">, given: Route, message: Message, signal: AbortSignal): Promise<CfsError | null> {
  const route = given.oauth === undefined ? given : { ...given, password: await oauthToken(clock, given.oauth, given, signal) };
  const { hostname, protocol, port: named } = new URL(route.url);
  const [host, port] = [hostname.replaceAll(/[[\]]/g, ""), Number(named || smtpPorts[protocol])];
  const refusal = linkLocalRefusal("a mail server", host);
  if (refusal !== null) throw refusal;
  // With a socket of its own, nodemailer would pass by the check of addresses and the deadline.
  const socket = connect({ host, port, lookup: allowedLookup("a mail server"), signal });
  const broken = new Promise<never>((_, reject) => void socket.on("error", reject));
  const hint = protocol === "smtps:" ? "" : "; a port that begins with TLS needs smtps://";
  const cancel = clock.after(deliveryMs, () => socket.destroy(new Error(`no answer within ${deliveryMs / 1000} s${hint}`)));
  try {
    const [rejected] = await Promise.race([broken, converse(socket, host, protocol, route, message)]);
    return rejected === undefined ? null : mailFailure(`${hostname}:${port}`, route, rejected);
  } catch (reason) {
    throw mailFailure(`${hostname}:${port}`, route, reason);
  } finally {
    cancel();
    socket.destroy();
  }
}
