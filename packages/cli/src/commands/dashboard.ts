/**
 * `cfs dashboard`: prints the link of `cfs admin dashboard`, and opens it if there is a desktop.
 *
 * Invariant: the link signs its visitor in, so it is never an argument of a program, which all
 * users of the machine could read. The browser gets a private file that leads there.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import type { DashboardLinkReply } from "@cfs/api";
import { shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, serverOption } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import { printDashboardLink } from "./admin-dashboard.ts";
import { newCommand } from "./command.ts";

export async function openInBrowser(
  { url, isLocal, host }: Pick<DashboardLinkReply, "url" | "isLocal" | "host">,
  ui: Ui,
  env: NodeJS.ProcessEnv,
): Promise<void> {
  const { DISPLAY: x11, WAYLAND_DISPLAY: wayland, XDG_RUNTIME_DIR: directory } = env;
  if (ui.isJson || !ui.stdout.isTerminal || !(x11 || wayland) || !directory) return;
  if (!/^https?:\/\//.test(url) || (isLocal && host !== hostname())) return;
  const page = join(directory, "cfs-dashboard.html");
  const target = url.replaceAll(/[&"<>]/g, (sign) => `&#${sign.codePointAt(0)};`);
  try {
    await writeFile(page, `<!doctype html><meta http-equiv="refresh" content="0; url=${target}">\n`, { mode: 0o600 });
    const opener = spawn("xdg-open", [page], { env, detached: true, stdio: "ignore" });
    opener.unref();
    await once(opener, "spawn");
    ui.note("your browser opens it now");
  } catch (reason) {
    ui.note(shownText(`no browser was started (${(reason as Error).message}); open the link yourself`));
  }
}

export function dashboardCommand(ui: Ui): Command {
  return newCommand({
    name: "dashboard",
    description: "open the dashboard in a browser, or print a link to it",
    examples: [
      ["cfs dashboard", "the server needs --http 127.0.0.1:9401"],
      ["cfs dashboard --server n2:9400", "the dashboard of that server"],
    ],
  })
    .addOption(serverOption())
    .action(async (flags: ServerFlags) => openInBrowser(await printDashboardLink(flags, ui), ui, process.env));
}
