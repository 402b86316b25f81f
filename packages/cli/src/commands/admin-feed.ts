/** `cfs admin feed` and `cfs admin webhook`: how much the feed keeps, and who gets it by HTTP. */
import type { FeedReply, FeedSetRequest } from "@cfs/api";
import { countBetween, formatCount, formatDuration, shownMoment } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, orNoLimit, parseDuration, UsageError, within } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

const unchanged: FeedSetRequest = { keepMs: 0, eventsMax: 0, turnOff: false };

function printFeed({ isOn, keepMs, eventsMax, eventCount, oldestMs, webhooks }: FeedReply, ui: Ui): void {
  ui.print(
    isOn ? `the feed has ${formatCount(eventCount)} events since ${shownMoment(oldestMs)}` : "the feed is off; a reader turns it on",
  );
  ui.print(`it keeps events for ${formatDuration(keepMs / 1000)}, and ${formatCount(eventsMax)} at most; webhooks: ${webhooks.length}`);
}

function printWebhooks({ webhooks }: FeedReply, ui: Ui): void {
  if (webhooks.length === 0) return ui.print("there is no webhook; to add one: cfs admin webhook add NAME URL");
  const rows = webhooks.map(({ name, path, url, error, waitingMs }) => {
    const state = error === "" ? ui.paint("green", "ok") : ui.paint("red", `${formatDuration(waitingMs / 1000)} behind: ${error}`);
    return [name, path, url, state];
  });
  ui.table(["name", "path", "url", "state"], rows);
}

async function ask(flags: ServerFlags, ui: Ui, call: (admin: AdminClient) => Promise<FeedReply>, print = printFeed): Promise<void> {
  const reply = await insist(() => withAdmin(flags.server, ui, call));
  ui.result(reply, () => print(reply, ui));
}

function runSet(flags: ServerFlags & { readonly keep?: number; readonly maxEvents?: number }, ui: Ui): Promise<void> {
  const { keep: keepMs = 0, maxEvents: eventsMax = 0 } = flags;
  if (keepMs + eventsMax === 0) throw new UsageError("give --keep or --max-events");
  return ask(flags, ui, (admin) => admin.feedSet({ ...unchanged, keepMs, eventsMax }));
}

export function adminFeedCommand(ui: Ui): Command {
  const show = newCommand({
    name: "show",
    description: "show whether the feed is on, and how far it reaches back",
    examples: [["cfs admin feed show", "for the events, see cfs watch"]],
  }).action((flags: ServerFlags) => ask(flags, ui, (admin) => admin.feedShow()));
  const set = newCommand({
    name: "set",
    description: "set how many events the feed keeps",
    examples: [["cfs admin feed set --keep 7d", "readers may be away for a week"]],
  })
    .option("--keep <duration>", "for how long, from 1s to 365d (at first: 1d)", flag(within(parseDuration, "1s")))
    .option(
      "--max-events <count>",
      "at most so many, of about 40 bytes each (at first: 10000000)",
      flag(orNoLimit(countBetween(1_000, 1e10), 1e10)),
    )
    .action((flags: ServerFlags) => runSet(flags, ui));
  const off = newCommand({
    name: "off",
    description: "drop all events, and write none until the next reader comes",
    examples: [["cfs admin feed off", "readers get a gap"]],
  }).action((flags: ServerFlags) => ask(flags, ui, (admin) => admin.feedSet({ ...unchanged, turnOff: true })));
  return newCommand({
    name: "feed",
    description: "the feed of changes behind cfs watch, webhooks and the index",
    examples: [["cfs admin feed show", "how far it reaches back"]],
  })
    .addCommand(show)
    .addCommand(set)
    .addCommand(off);
}

async function runAdd(name: string, url: string, flags: ServerFlags & { readonly path: string }, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(flags.path, flags.server);
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.webhookAdd({ name, url: url.trim(), path })));
  ui.result(reply, () => {
    ui.print(`from now on, ${reply.webhook?.url ?? url} gets the changes in ${path}`);
    ui.print(`its requests are signed with this secret, which is shown only now: ${reply.secret}`);
  });
}

export function adminWebhookCommand(ui: Ui): Command {
  const example = [
    "cfs admin webhook add uploads https://hooks.example.org/cfs --path /inbox",
    "prints the secret of the signatures",
  ] as const;
  const add = newCommand({
    name: "add",
    description: "send the changes below a directory to a URL, each at least once",
    examples: [example],
  })
    .argument("<name>", "letters, digits, and . _ -")
    .argument("<url>", "http or https; it gets POST requests with JSON")
    .option("--path <path>", clusterPathHelp, "/")
    .action((name: string, url: string, flags: ServerFlags & { readonly path: string }) => runAdd(name, url, flags, ui));
  const list = newCommand({
    name: "list",
    description: "show the webhooks, and why one fails",
    examples: [["cfs admin webhook list", "also how far each one is behind"]],
  }).action((flags: ServerFlags) => ask(flags, ui, (admin) => admin.feedShow(), printWebhooks));
  const remove = newCommand({
    name: "remove",
    description: "stop sending to a webhook",
    examples: [["cfs admin webhook remove uploads", "events that wait are not sent"]],
  })
    .argument("<name>", "as in cfs admin webhook list")
    .action((name: string, flags: ServerFlags) =>
      ask(
        flags,
        ui,
        (admin) => admin.webhookRemove({ name }),
        () => ui.print(`removed the webhook ${name}`),
      ),
    );
  return newCommand({ name: "webhook", description: "send the feed of changes to HTTP servers", examples: [example] })
    .addCommand(add)
    .addCommand(list)
    .addCommand(remove);
}
