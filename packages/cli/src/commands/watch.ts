/** `cfs watch`: the feed of changes, through a mount as its user, or from a server as root. */
import { access, constants, stat } from "node:fs/promises";
import { join, resolve } from "node:path";
import { linesOfPage } from "@cfs/client";
import type { FeedLine, FeedPage, WatchEvent } from "@cfs/client";
import { CfsError, jsonText, shownMoment, shownText, withoutCallNames } from "@cfs/core";
import { callMount } from "@cfs/mount/calls";
import type { Command } from "commander";
import { serverOption, withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { clusterPath, localPaths, pathInMount } from "../input/cluster-path.ts";
import { flag, parsePath, parseSince, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";

interface WatchFlags extends ServerFlags {
  readonly since?: string;
  readonly follow: boolean;
}

type Page = FeedPage<WatchEvent>;

interface Source {
  /** From a path of the file system to what this machine calls it. */
  readonly shown: (path: string) => string;
  /** Gives pages until `take` returns false. */
  readonly read: (since: string, take: (page: Page) => boolean) => Promise<void>;
}

const retryMs = 500;

/** A position of the feed, or a time as the servers take it. */
function parsePosition(text: string): string {
  const word = text.trim();
  if (/^\d{1,15}-\d{1,10}$/.test(word) && !/^\d{4}-\d\d$/.test(word)) return word;
  return `t${parseSince(text, { wasLocal: true })}`;
}

const noteMissing = (text: string, ui: Ui): void => ui.note(`${shownText(text)} does not exist now; it may have been deleted`);

/** A mistyped or closed path would be silent for ever. With --since it may be a deleted one. */
async function checkLocal(text: string, { since }: WatchFlags, ui: Ui): Promise<void> {
  const local = parsePath(text);
  try {
    if ((await stat(local)).isDirectory()) await access(local, constants.R_OK | constants.X_OK);
  } catch (cause) {
    const { code, errno = 0, message } = cause as NodeJS.ErrnoException;
    if (code === "EACCES") throw new CfsError("ACCESS_DENIED", `you may not look into ${text}`, { cause });
    if (code !== "ENOENT" && code !== "ENOTDIR") throw CfsError.fromErrno(-errno, message, { cause });
    if (since !== undefined) return noteMissing(text, ui);
    throw new CfsError("NOT_FOUND", `${text} does not exist`, {
      cause,
      details: { next: "check the path; for one that was deleted, use --since" },
    });
  }
}

async function sourceOf(text: string, flags: WatchFlags, ui: Ui): Promise<Source> {
  const local = resolve(parsePath(text));
  const place = await pathInMount(local);
  if (place === null) {
    const { server, path } = await clusterPath(text, flags.server);
    let isChecked = flags.since === undefined;
    const read: Source["read"] = (first, take) =>
      withAdmin(server, ui, async (admin) => {
        if (!isChecked) {
          // Any other failure comes again below.
          const code = await admin.feedRead({ path, since: "" }).then(
            () => null,
            (reason: unknown) => CfsError.from(reason).code,
          );
          if (code === "NOT_FOUND") noteMissing(text, ui);
          isChecked = true;
        }
        // The server checks that the path exists, but one with --since may have been deleted.
        const firstPath = first === "" && flags.since !== undefined ? "/" : path;
        for (let page = await admin.feedRead({ path: firstPath, since: first }); take(page);)
          page = await admin.feedRead({ path, since: page.next });
      });
    return { shown: (name) => name, read };
  }
  await checkLocal(text, flags, ui);
  const next = (since: string): Promise<Page> => callMount(place.mount, { method: "watch", args: { path: place.path, since } }, ui);
  const read: Source["read"] = async (first, take) => {
    for (let page = await next(first); take(page);) page = await next(page.next);
  };
  return { shown: localPaths(place.mount), read };
}

function show(line: FeedLine, source: Source, ui: Ui): void {
  const { kind, path, from, type, timeMs = 0 } = line;
  if (ui.isJson) return ui.stdout.write(`${jsonText(line)}\n`);
  if (kind === "gap") return ui.print(ui.paint("yellow", "gap: changes before this line are missing; the feed does not reach back so far"));
  const nameOf = (name: string): string => join(source.shown(name), type === "directory" ? "/" : "");
  const names = path === undefined ? `inode ${line.inode ?? 0}` : `${from === undefined ? "" : `${nameOf(from)} -> `}${nameOf(path)}`;
  const time = Number.isNaN(new Date(timeMs).getTime()) ? "" : shownMoment(timeMs);
  ui.print(`${ui.paint("dim", time)}  ${kind.padEnd(10)}  ${names}`);
}

async function runWatch(text: string, flags: WatchFlags, ui: Ui, ended: Ended): Promise<void> {
  if (!flags.follow && flags.since === undefined) throw new UsageError("--no-follow needs --since");
  const source = await sourceOf(text, flags, ui);
  let position = flags.since ?? "";
  const state = { isConnected: false, hasBegun: false };
  const take = (page: Page): boolean => {
    if (!state.hasBegun && flags.follow) ui.note(`watching ${text} from position ${flags.since === undefined ? page.next : position}`);
    [state.isConnected, state.hasBegun, position] = [true, true, page.next];
    for (const line of linesOfPage(page)) show(line, source, ui);
    if (page.isGap) ended.exitCode = 1;
    return flags.follow || page.completeUntilMs === 0;
  };
  while (!ui.signal.aborted) {
    try {
      // Asking for the present makes the feed catch up with it.
      if (!flags.follow) await source.read("", () => false);
      await source.read(position, take);
      break;
    } catch (reason) {
      const { code, text: why } = CfsError.from(reason);
      if (ui.signal.aborted) break;
      if (!["AGAIN", "TIMED_OUT", "UNREACHABLE"].includes(code) || (!state.hasBegun && code === "UNREACHABLE")) {
        if (state.hasBegun) ui.note(`to go on: --since ${position}`);
        throw reason;
      }
      if (state.isConnected) ui.note(`waiting for the servers: ${withoutCallNames(why)}`);
      state.isConnected = false;
      await new Promise((done) => void setTimeout(done, retryMs));
    }
  }
  if (state.hasBegun) ui.note(`to go on: --since ${position}`);
}

export function watchCommand(ui: Ui, ended: Ended): Command {
  return newCommand({
    name: "watch",
    description: "print what any mount creates, changes, renames and deletes below a path",
    examples: [
      ["cfs watch /mnt/cfs/inbox", "until Ctrl-C; you see what you may list"],
      ["cfs watch /mnt/cfs --json --since 1798345600123-0", "a line of JSON for each change behind this position"],
      ["cfs watch /mnt/cfs/project --since 2h --no-follow", "what has happened, if the feed was on"],
    ],
  })
    .argument("<path>", "a path in a cfs mount; administrators may also name one from the root of the file system")
    .option("--since <when>", "begin behind a position, or at a time such as 2h or 2026-01-31T12:00Z", flag(parsePosition))
    .option("--no-follow", "end at the present")
    .addOption(serverOption())
    .action((path: string, flags: WatchFlags) => runWatch(path, flags, ui, ended));
}
