/** `cfs top`: who causes load, by mount, user and path. Live in a terminal, and once elsewhere. */
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import type { TopReply, TopRequest } from "@cfs/api";
import type { CfsError } from "@cfs/core";
import { type Command, Option } from "commander";
import { type AdminClient, type ServerFlags, serverOption, withAdmin } from "../admin/admin-client.ts";
import { countBetween, flag, parseDuration, within } from "../input/parse.ts";
import { keepAsking } from "../insight/keep-asking.ts";
import { topLines } from "../insight/top-screen.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface TopFlags extends ServerFlags {
  readonly once?: true;
  readonly sort: string;
  readonly window: number;
  readonly count?: number;
}

const countDefault = 10;
const unknownUid = 2 ** 32 - 1;
const refreshMs = 1_000;
const sortByKey: Readonly<Record<string, string>> = { a: "all", o: "operations", r: "read", w: "written" };
const [enterScreen, leaveScreen] = ["\u001B[?1049h\u001B[?25l", "\u001B[?25h\u001B[?1049l"];

/** By the users of this machine. The servers know only numbers. */
function userNames(): (uid: number) => string {
  const text = existsSync("/etc/passwd") ? readFileSync("/etc/passwd", "utf8") : "";
  const names = new Map(
    text
      .split("\n")
      .toReversed()
      .map((line) => [line.split(":")[2], line.split(":")[0]]),
  );
  return (uid) => (uid === unknownUid ? "(unknown)" : names.has(String(uid)) ? `${names.get(String(uid))} (${uid})` : String(uid));
}

function requestOf({ window: windowMs, sort }: Pick<TopFlags, "window" | "sort">, countMax: number): TopRequest {
  return { windowMs, countMax, order: sort === "all" ? "" : sort };
}

/** The result ends it. */
function readKeys(onKey: (key: string) => void): () => void {
  const { stdin } = process;
  if (!stdin.isTTY) return () => undefined;
  const onData = (bytes: Buffer): void => onKey(bytes.toString("latin1", 0, 1));
  stdin.setRawMode(true).on("data", onData);
  return () => void stdin.off("data", onData).setRawMode(false).pause();
}

async function runLive(flags: TopFlags, ui: Ui): Promise<void> {
  const [userName, quit] = [userNames(), new AbortController()];
  const signal = AbortSignal.any([ui.signal, quit.signal]);
  const state = { sort: flags.sort, top: null as TopReply | null, trouble: "", hasQuit: false };
  const draw = (): void => {
    // A terminal that does not know its size says 0.
    const [columns, rows] = [ui.stdout.columns || 80, Math.max(2, ui.stdout.rows || 24)];
    const lines = state.top === null ? ["measuring…"] : topLines(state.top, { columns, rows: rows - 1, paint: ui.paint, userName });
    const keys = `q quits; sorted by ${state.sort}: a all, o operations, r read, w written`;
    const last = ui.paint(state.trouble === "" ? "dim" : "red", (state.trouble || keys).slice(0, columns - 1));
    ui.drawScreen([...lines, ...Array.from({ length: rows - 1 - lines.length }, () => ""), last]);
  };
  const ask = async (admin: AdminClient): Promise<void> => {
    if (state.top !== null) await delay(refreshMs, undefined, { signal });
    [state.top, state.trouble] = [await admin.top(requestOf({ ...flags, ...state }, flags.count ?? (ui.stdout.rows || 24))), ""];
    draw();
  };
  const onTrouble = ({ text }: CfsError): void => {
    state.trouble = `no new figures: ${text}`;
    draw();
  };
  const stopKeys = readKeys((key) => {
    state.hasQuit ||= key === "q";
    // A terminal in raw mode sends Ctrl-C as a key.
    if (key === "q" || key === "\u0003") return quit.abort();
    state.sort = sortByKey[key] ?? state.sort;
    draw();
  });
  ui.stdout.write(enterScreen);
  try {
    draw();
    await keepAsking({ server: flags.server, signal, ask, onTrouble });
  } catch (reason) {
    if (!state.hasQuit) throw reason;
  } finally {
    stopKeys();
    ui.stdout.write(leaveScreen);
  }
}

export async function runTop(flags: TopFlags, ui: Ui): Promise<void> {
  if (ui.stdout.isTerminal && !ui.isJson && flags.once !== true) return runLive(flags, ui);
  const top = await withAdmin(flags.server, ui, (admin) => admin.top(requestOf(flags, flags.count ?? countDefault)));
  const size = { columns: Number.POSITIVE_INFINITY, rows: Number.POSITIVE_INFINITY };
  ui.result(top, () => ui.printLines(topLines(top, { ...size, paint: ui.paint, userName: userNames() })));
}

export function topCommand(ui: Ui): Command {
  return newCommand({
    name: "top",
    description: "show the live load of a cluster by mount, user, directory and file",
    examples: [
      ["cfs top", "fills the terminal; q ends it"],
      ["cfs top --once --sort written", "who writes most, as plain text"],
      ["cfs top --json --window 10s", "the means over ten seconds, for scripts"],
    ],
  })
    .addOption(serverOption())
    .option("--once", "measure once and print; the default without a terminal, and with --json")
    .addOption(new Option("--sort <by>", "what comes first").choices(Object.values(sortByKey)).default("all"))
    .addOption(
      new Option("--window <duration>", "rates are means over so long")
        .argParser(flag(within(parseDuration, "1s", "10s")))
        .default(2_000, "2s"),
    )
    .option("-n, --count <count>", "rows of each list", flag(countBetween(1, 1_024)))
    .action(async (flags: TopFlags) => runTop(flags, ui));
}
