/** `cfs admin client list|evict`: the mounts that use a server. */
import type { EnrolmentRecord } from "@cfs/api";
import { CfsError, mountName, shownText } from "@cfs/core";
import type { Command } from "commander";
import { type ServerFlags, withAdmin } from "../admin/admin-client.ts";
import { printClients } from "../admin/server-status.ts";
import { printEnrolments } from "../admin/trust-tables.ts";
import { formatAddress, parseHexId } from "../input/parse.ts";
import { printClientCaches } from "../mount/cache-text.ts";
import { printWaits } from "../mount/mount-waits.ts";
import type { Ui } from "../output/output.ts";
import { tenantsBehind } from "./admin-tenant.ts";
import { newCommand } from "./command.ts";

export async function runClientList({ server }: ServerFlags, ui: Ui): Promise<void> {
  const [{ clients, waits }, certificates] = await withAdmin(server, ui, (admin) =>
    Promise.all([admin.clientList({}), unlessAlone(admin.enrolmentList().then((reply) => reply.enrolments))]),
  );
  const tenants = await tenantsBehind(certificates, { server }, ui);
  ui.result({ clients, waits, certificates }, () => {
    if (clients.length === 0) ui.print(`nobody has mounted ${formatAddress(server)}`);
    else printClients(clients, ui);
    printWaits(waits, clients, ui);
    printClientCaches(clients, ui);
    if (certificates.length === 0) return;
    ui.print();
    printEnrolments(certificates, tenants, ui);
  });
}

/** A server that belongs to no cluster has issued no certificates. Only admin may list them. */
async function unlessAlone(list: Promise<readonly EnrolmentRecord[]>): Promise<readonly EnrolmentRecord[]> {
  return list.catch((reason: unknown) => {
    if (["NOT_IMPLEMENTED", "NOT_PERMITTED"].includes(CfsError.from(reason).code)) return [];
    throw reason;
  });
}

export async function runClientRevoke(named: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { enrolment: certificate } = await withAdmin(server, ui, (admin) => admin.enrolmentRevoke({ id: named }));
  ui.result({ certificate }, () => {
    ui.print(
      `${shownText(certificate?.name ?? "")} (${certificate?.id.slice(0, 8) ?? ""}) has no access any more; its connections end now`,
    );
  });
}

export async function runClientEvict(named: string, { server }: ServerFlags, ui: Ui): Promise<void> {
  const { client } = await withAdmin(server, ui, (admin) => admin.clientEvict({ client: named }));
  ui.result({ client }, () => {
    const name = client === null ? named : mountName(client);
    ui.print(`the mount ${shownText(name)} was evicted: its locks are free, and its unsent data will go to lost+found`);
  });
}

function listCommand(ui: Ui): Command {
  return newCommand({
    name: "list",
    description: "list the mounts that use a server, and who waits for whom",
    examples: [
      ["cfs admin client list", "who has mounted the file system, from where, and since when"],
      ["cfs admin client list --json", "the same for scripts; `waits` has the leases and locks that mounts wait for"],
    ],
  }).action(async (flags: ServerFlags) => runClientList(flags, ui));
}

function evictCommand(ui: Ui): Command {
  return newCommand({
    name: "evict",
    description: "end the session of a mount: its locks are free at once, and it begins a new session",
    examples: [
      ["cfs admin client evict laptop:/mnt/cfs", "a mount by its machine and mount point"],
      ["cfs admin client evict 3f2a91bc", "a mount by the beginning of its client id"],
    ],
  })
    .argument("<client>", "the id of the client or its beginning, a mount point, or HOST:MOUNTPOINT", parseHexId)
    .action(async (client: string, flags: ServerFlags) => runClientEvict(client, flags, ui));
}

function revokeCommand(ui: Ui): Command {
  return newCommand({
    name: "revoke",
    description: "take all access from a machine: its certificate counts for nothing, and its connections end",
    examples: [
      ["cfs admin client revoke 3f2a91bc", "a certificate by the beginning of its id"],
      ["cfs admin client revoke laptop:/mnt/cfs", "the certificate of a mount"],
    ],
  })
    .argument(
      "<client>",
      "the id of a certificate or its beginning, the name of a machine, or a mount, as in `cfs admin client list`",
      parseHexId,
    )
    .action(async (client: string, flags: ServerFlags) => runClientRevoke(client, flags, ui));
}

export function adminClientCommand(ui: Ui): Command {
  return newCommand({
    name: "client",
    description: "list the mounts and certificates of a server, end a mount, or take all access from a machine",
    examples: [["cfs admin client list", "the mounts of the server"]],
  })
    .addCommand(listCommand(ui))
    .addCommand(evictCommand(ui))
    .addCommand(revokeCommand(ui));
}
