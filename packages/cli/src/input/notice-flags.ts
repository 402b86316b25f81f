/** The flags of `notify add`, and the files with their secrets. */
import type { NoticeAddRequest } from "@cfs/api";
import { oneOf, readConfigText } from "@cfs/core";
import type { Command } from "commander";
import { flag, parsePath, UsageError } from "./parse.ts";
import { stdinText } from "./token-input.ts";

type Word =
  | "smtp"
  | "from"
  | "webhook"
  | "webhookFile"
  | "format"
  | "heartbeat"
  | "heartbeatFile"
  | "user"
  | "passwordFile"
  | "oauthUrl"
  | "oauthClient"
  | "oauthScope"
  | "caFile"
  | "dashboard";
export type NoticeFlags = Readonly<Partial<Record<Word, string>>> & { readonly mail?: readonly string[]; readonly replace?: true };

export function withNoticeFlags(command: Command): Command {
  const file = flag((text) => (text === "-" ? text : parsePath(text)));
  return command
    .option("--mail <recipients>", "send mail to these addresses; repeat it, or use commas", (list: string, all?: string[]) => [
      ...(all ?? []),
      list,
    ])
    .option("--smtp <url>", "the mail server: smtps://HOST (TLS), smtp://HOST (STARTTLS) or smtp+plain://HOST")
    .option("--from <sender>", "the sender of the mail (default: the user if it has an @, or the first recipient)")
    .option("--webhook <url>", "send POST requests to this URL")
    .option("--webhook-file <file>", "the same, with the URL in a file; - for stdin", file)
    .option(
      "--format <format>",
      "of a webhook: json, slack, teams or ntfy (default: by its host, or json)",
      flag(oneOf(["json", "slack", "teams", "ntfy"], "a format")),
    )
    .option("--heartbeat <url>", "call this URL each minute while the file system works")
    .option("--heartbeat-file <file>", "the same, with the URL in a file; - for stdin", file)
    .option("--user <name>", "log in with this name")
    .option("--password-file <file>", "the password, or without --user the bearer token of a URL; - for stdin", file)
    .option("--oauth-url <url>", "log in at the mail server with OAuth 2 tokens from this URL, as Microsoft 365 needs")
    .option("--oauth-client <id>", "the client that gets the tokens; --password-file has its secret")
    .option("--oauth-scope <scope>", "the scope of the tokens (default: that of Microsoft 365)")
    .option("--ca-file <file>", "trust only this authority for the receiver's certificate, in PEM", flag(parsePath))
    .option("--replace", "change the target that has this name");
}

function mustFit({ mail, smtp, webhook, webhookFile, heartbeat, heartbeatFile, format, passwordFile }: NoticeFlags): void {
  if ([mail ?? smtp, webhook, webhookFile, heartbeat, heartbeatFile].filter((one) => one !== undefined).length !== 1)
    throw new UsageError("give one of --mail, --webhook and --heartbeat", "each of them is a target with a name of its own");
  if ((mail === undefined) !== (smtp === undefined))
    throw new UsageError("--mail and --smtp need each other", "for example: --mail ops@example.org --smtp smtps://mail.example.org");
  if (format !== undefined && (webhook ?? webhookFile) === undefined) throw new UsageError("--format is only for a webhook");
  if (passwordFile === "-" && (webhookFile ?? heartbeatFile) === "-")
    throw new UsageError("only one secret can come from stdin", "put the other one into a file");
}

export async function noticeRequest(name: string, flags: NoticeFlags, signal: AbortSignal): Promise<NoticeAddRequest> {
  mustFit(flags);
  const read = async (path: string | undefined, what: string): Promise<string> => {
    if (path === undefined) return "";
    const text = (path === "-" ? await stdinText(what, signal) : readConfigText(path, `a ${what}`)).trim();
    if (text === "") throw new UsageError(`${path === "-" ? "stdin" : path} has no ${what}`);
    return text;
  };
  const { mail = [], smtp, webhook, heartbeat, heartbeatFile, format = "", from = "", user = "", dashboard = "" } = flags;
  const kind = smtp !== undefined ? "mail" : (heartbeat ?? heartbeatFile) !== undefined ? "heartbeat" : format;
  const url = smtp ?? webhook ?? heartbeat ?? (await read(flags.webhookFile ?? heartbeatFile, "URL"));
  const key = { url, user, password: await read(flags.passwordFile, "password"), dashboard, ca: await read(flags.caFile, "certificate") };
  const to = mail.flatMap((list) => list.split(/[,;]/)).filter((one) => one.trim() !== "");
  const { oauthUrl, oauthClient, oauthScope } = flags;
  const oauth = { ...(oauthUrl && { oauthUrl }), ...(oauthClient && { oauthClient }), ...(oauthScope && { oauthScope }) };
  return { name, kind, key: { ...key, ...oauth }, to, from, replaces: flags.replace === true };
}
