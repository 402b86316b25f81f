/** One request to a webhook or a heartbeat URL, in the form that its kind needs. */
import { STATUS_CODES } from "node:http";
import { jsonText, ownVersion } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { fetchOutside } from "@cfs/rpc/outside";
import type { OutsideRequest } from "@cfs/rpc/outside";
import type { Kind, Route } from "./book.ts";
import { connectionFailure, deliveryMs, failure, textOf } from "./failure.ts";
import type { Message } from "./message.ts";

type WebKind = Exclude<Kind, "mail">;
type Form = Pick<OutsideRequest, "method" | "headers" | "body">;

/** Slack rejects a longer section, and ntfy makes an attachment of a longer body. */
const [slackBytesMax, ntfyBytesMax] = [3_000, 4_000];
/** Teams drops a card of more than 28 KB, with all its markup. */
const teamsBytesMax = 6_000;
/** healthchecks.io answers so, with the status 200, to a request that it has ignored. */
const ignoredPattern = /^(?:OK \()?(not found|rate limited)\)?$/;
const priorities: Readonly<Record<Message["level"], string>> = { critical: "5", warning: "4", ended: "3", ok: "3", test: "3" };

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const escaped = (text: string): string => text.replaceAll("&", "&amp;").replaceAll("<", "&lt;").replaceAll(">", "&gt;");
const json = (value: unknown): Form => ({ method: "POST", headers: { "content-type": "application/json" }, body: jsonText(value) });

function cut(text: string, bytesMax: number): string {
  const { read } = new TextEncoder().encodeInto(text, new Uint8Array(bytesMax - 3));
  return read === text.length ? text : `${text.slice(0, read)}…`;
}

/** Only the link is markup. */
function slack({ title, text, link }: Message): Form {
  const plain = [title, text].map((one) => ({ type: "plain_text", text: cut(escaped(one), slackBytesMax), emoji: false }));
  const links = link === "" ? [] : [{ type: "mrkdwn", text: `<${escaped(link)}|Open the dashboard>`, verbatim: true }];
  const blocks = [...plain, ...links].map((one) => ({ type: "section", text: one }));
  return json({ text: escaped(title), mrkdwn: false, unfurl_links: false, blocks });
}

function ntfy({ title, text, link, level }: Message): Form {
  const headers = {
    "content-type": "text/plain; charset=utf-8",
    "x-title": `=?UTF-8?B?${base64(title)}?=`,
    "x-priority": priorities[level],
  };
  return { method: "POST", headers: { ...headers, ...(link !== "" && { "x-click": link }) }, body: cut(text, ntfyBytesMax) };
}

/** An adaptive card. A TextBlock would take names for Markdown, and a TextRun does not. */
function teams({ title, text, link }: Message): Form {
  const block = (line: string, more: object = {}): object => ({
    type: "RichTextBlock",
    inlines: [{ type: "TextRun", text: line, ...more }],
  });
  const paragraphs = cut(text, teamsBytesMax).split("\n\n");
  const lines = paragraphs.flatMap((one) => one.split("\n").map((line, at) => ({ ...block(line), spacing: at === 0 ? "Medium" : "None" })));
  const actions = link === "" ? [] : [{ type: "Action.OpenUrl", title: "Open the dashboard", url: link }];
  const content = { type: "AdaptiveCard", version: "1.2", body: [block(title, { weight: "Bolder" }), ...lines], actions };
  return json({ type: "message", attachments: [{ contentType: "application/vnd.microsoft.card.adaptive", contentUrl: null, content }] });
}

const forms: Readonly<Record<WebKind, (message: Message) => Form>> = { json, slack, ntfy, heartbeat: () => ({ method: "GET" }) };

function stepAfter(status: number): string {
  if (status < 400) return "cfs follows no redirection, so give the final URL";
  if (status === 401 || status === 403) return "check the URL, and the token or password";
  return status === 429 || status >= 500 ? "try again later" : "check the URL and --format";
}

export async function sendWeb(
  clock: Pick<Clock, "after">,
  kind: WebKind,
  route: Route,
  message: Message,
  signal: AbortSignal,
): Promise<void> {
  const [{ user, password, ca }, url, form] = [route, new URL(route.url), (route.form === "teams" ? teams : forms[kind])(message)];
  const authorization = user === "" ? `Bearer ${password}` : `Basic ${base64(`${user}:${password}`)}`;
  const headers = { ...form.headers, "user-agent": `cfs/${ownVersion()}`, ...(user + password !== "" && { authorization }) };
  const request = { ...form, headers, ca, signal, what: "a webhook", timeoutMs: deliveryMs };
  const { status, text } = await fetchOutside(clock, url, request).catch((reason: unknown) => {
    throw connectionFailure(url.host, textOf(reason));
  });
  if (status >= 200 && status < 300) {
    const [, why] = ignoredPattern.exec(text.trim()) ?? [];
    if (why === undefined) return;
    throw failure(`${url.host} has ignored the request: ${why}`, why === "not found" ? "check the URL" : "try again later");
  }
  // Slack names the cause in one word. Other answers often quote the URL, which is secret.
  const word = kind === "slack" && /^[a-z_]{1,40}$/.test(text) && !(route.url + password).includes(text) ? text : STATUS_CODES[status];
  throw failure(`${url.host} answers with status ${status} (${word ?? "unknown"})`, stepAfter(status));
}
