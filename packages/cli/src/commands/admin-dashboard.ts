/** `cfs admin dashboard`: a link that signs a browser in. */
import type { DashboardLinkReply } from "@cfs/api";
import { formatCount, shellWord, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

function hints({ url, validMs, fingerprint, isLocal, host }: DashboardLinkReply): string[] {
  const { host: address = "", port = "" } = URL.parse(url) ?? {};
  return [
    `open it in a browser; it works once, within ${formatCount(validMs / 60_000)} minutes`,
    ...(isLocal
      ? [`if the browser is not on ${host}, first run on its machine: ssh -N -L ${port}:${address} ${shellWord(host)}`]
      : ["the browser warns, because it does not know your cluster; go on if the certificate has this SHA-256:", `  ${fingerprint}`]),
  ];
}

export async function printDashboardLink({ server }: ServerFlags, ui: Ui): Promise<DashboardLinkReply> {
  const link = await withAdmin(server, ui, (admin) => admin.dashboard.link({ visitor: null }), { mayAskAny: true });
  ui.result(link, () => {
    ui.printLines([shownText(link.url)]);
    for (const line of hints(link)) ui.note(shownText(line));
  });
  return link;
}

export function adminDashboardCommand(ui: Ui): Command {
  return newCommand({
    name: "dashboard",
    description: "print a link that signs your browser in to the dashboard of a server",
    examples: [
      ["cfs admin dashboard", "the server needs --http; if it is down, another one of its cluster answers"],
      ["cfs admin dashboard --server n2:9400", "the dashboard of that server"],
    ],
  }).action(async (flags: ServerFlags) => void (await printDashboardLink(flags, ui)));
}
