/** `cfs admin events`: what has happened to the cluster, and what happens next. */
import type { ClusterEvent } from "@cfs/api";
import { formatCount, jsonText, shownMoment } from "@cfs/core";
import type { Command } from "commander";
import { type AdminClient, type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { countBetween, flag, parseSince } from "../input/parse.ts";
import { keepAsking } from "../insight/keep-asking.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface EventsFlags extends ServerFlags {
  readonly since?: number;
  readonly count?: number;
  readonly follow?: true;
}

const countDefault = 50;
const countMax = 10_000;
const waitMs = 5_000;

function printEvent({ timeMs, level, phase, text }: ClusterEvent, ui: Ui): void {
  const word = (level !== "note" ? level : phase === "end" ? "over" : "").padEnd(8);
  const style = ({ note: "green", warning: "yellow", critical: "red" } as const)[level];
  ui.print(`${ui.paint("dim", shownMoment(timeMs))}  ${ui.paint(style, word)}  ${text}`);
}

function follow(server: ServerFlags["server"], first: { readonly sinceMs: number; readonly countMax: number }, ui: Ui): Promise<never> {
  const request = { ...first, position: "", waitMs: 0 };
  // Another server does not know the position, and begins again.
  const shown = new Set<string>();
  const ask = async (admin: AdminClient): Promise<void> => {
    const { events, position, omittedCount } = await admin.events(request);
    if (omittedCount > 0) request.sinceMs = events[0]?.timeMs ?? request.sinceMs;
    Object.assign(request, { position, waitMs, countMax });
    for (const event of events.filter(({ id }) => !shown.has(id))) {
      shown.add(event.id);
      if (ui.isJson) ui.stdout.write(`${jsonText(event)}\n`);
      else printEvent(event, ui);
    }
    for (const id of shown) if (shown.size > 2 * countMax) shown.delete(id);
  };
  return keepAsking({ server, signal: ui.signal, ask, onTrouble: ({ text }) => ui.note(`${text}; trying again`) });
}

export async function runEvents({ server, since, count, follow: follows }: EventsFlags, ui: Ui): Promise<void> {
  const request = { sinceMs: since ?? 0, countMax: count ?? (since === undefined ? countDefault : countMax) };
  if (follows) return follow(server, request, ui);
  const { events, omittedCount } = await withAdmin(server, ui, (admin) => admin.events({ ...request, position: "", waitMs: 0 }));
  ui.result({ events, omittedCount }, () => {
    if (omittedCount > 0) ui.note(`${formatCount(omittedCount)} older events are left out; to see them, raise --count`);
    if (events.length === 0) ui.print(since === undefined ? "no events yet" : `no events since ${shownMoment(since)}`);
    for (const event of events) printEvent(event, ui);
  });
}

export function adminEventsCommand(ui: Ui): Command {
  return newCommand({
    name: "events",
    description: "show what has happened to the cluster; any server answers, also without a majority",
    examples: [
      ["cfs admin events", `the newest ${countDefault} events`],
      ["cfs admin events --since 2d", "all of the last two days"],
      ["cfs admin events --follow --json", "one JSON object in each line, until Ctrl-C"],
    ],
  })
    .option("--since <when>", "a duration such as 2h, or a moment in UTC such as 2026-03-01T14:30", flag(parseSince))
    .option("-n, --count <count>", "only the newest so many", flag(countBetween(1, countMax)))
    .option("-f, --follow", "go on, and print each new event")
    .action(async (flags: EventsFlags) => runEvents(flags, ui));
}
