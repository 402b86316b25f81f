/** What `--s3 ADDRESS` adds to the start of a server: folders, a dashboard, and its link. */
import { formatAddress, mustBeOutsideCfs } from "@cfs/core";
import type { Address } from "@cfs/core";
import type { ServerOptions } from "@cfs/server";
import { defaultPort } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { machineOf, makeDataFolders, noteDataFolders } from "./data-folders.ts";
import { checkHosted, consoleAddress } from "./hosted-gateway.ts";
import type { HostedGateway } from "./hosted-gateway.ts";
import type { HostedOptions } from "./hosted-options.ts";

/** `makesFolders` is false for those of a file, because a service must wait for its disks. */
export async function prepareHosted(
  asked: ServerOptions,
  hosted: HostedOptions,
  makesFolders: boolean,
  ui: Ui,
): Promise<[ServerOptions, { readonly hosted: HostedOptions; readonly onRunning: () => void }]> {
  const [machine, { data }] = [machineOf(asked.home), asked];
  mustBeOutsideCfs(data);
  await checkHosted(hosted, asked);
  if (makesFolders) for (const path of makeDataFolders(machine, data)) ui.note(`made the folder ${path}`);
  const onRunning = (): void => {
    const problem = noteDataFolders(machine, data);
    if (problem !== null) ui.note(`cfs cannot note which folders it uses, so a start without their disk may make new ones: ${problem}`);
  };
  const http = asked.http ?? (await consoleAddress(hosted, asked));
  return [
    { ...asked, http },
    { hosted, onRunning },
  ];
}

export function printHosted(ui: Ui, { url, keyCount }: HostedGateway, dashboard: string | null, { host, port }: Address): void {
  ui.print(keyCount === null ? `S3 will be at ${url}; its gateway does not run yet` : `S3 is at ${url}, and its health at ${url}/healthz`);
  if (dashboard !== null) {
    const own = formatAddress({ host: ["0.0.0.0", "::"].includes(host) ? "127.0.0.1" : host, port });
    const command = `cfs admin dashboard${own === `127.0.0.1:${defaultPort}` ? "" : ` --server ${own}`}`;
    ui.print(`the dashboard (console) is at ${dashboard}`);
    ui.print(dashboard.includes("#") ? `this link signs in once, within 15 minutes; for another: ${command}` : `to sign in: ${command}`);
  }
  if (keyCount === 0) ui.note("S3 clients need a key: set CFS_S3_ACCESS_KEY and CFS_S3_SECRET_KEY, or see: cfs admin key create --help");
}
