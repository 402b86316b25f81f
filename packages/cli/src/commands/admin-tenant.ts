/** `cfs admin tenant`: teams whose machines reach one directory only. */
import type { Tenant, TenantLimits } from "@cfs/api";
import { CfsError, formatBytes, formatCount, shownText, tenantBehind } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";
import { withLimitFlags } from "./limit-flags.ts";
import type { LimitFlags } from "./limit-flags.ts";

function limitsOf({ rate, ops, weight, latency }: LimitFlags, old: TenantLimits | null = null): TenantLimits {
  return {
    bytesPerSec: rate ?? old?.bytesPerSec ?? 0,
    opsPerSec: ops ?? old?.opsPerSec ?? 0,
    weight: weight ?? old?.weight ?? 0,
    latencyMs: latency ?? old?.latencyMs ?? 0,
  };
}

export async function tenantNamed(name: string, { server }: ServerFlags, ui: Ui): Promise<Tenant> {
  const found = (await insist(() => withAdmin(server, ui, (admin) => admin.tenantList()))).tenants.find((tenant) => tenant.name === name);
  if (found !== undefined) return found;
  throw new CfsError("NOT_FOUND", `there is no tenant called ${shownText(name)}`, { details: { next: "see: cfs admin tenant list" } });
}

/** For the names in a table of grants, which is of use without them too. */
export async function tenantsBehind(
  holders: readonly { readonly grants: readonly string[] }[],
  { server }: ServerFlags,
  ui: Ui,
): Promise<readonly Tenant[]> {
  if (holders.every(({ grants }) => tenantBehind(grants) === "")) return [];
  return withAdmin(server, ui, async (admin) => (await admin.tenantList()).tenants).catch(() => {
    ui.signal.throwIfAborted();
    return [];
  });
}

async function runCreate(name: string, flags: LimitFlags & { readonly path: string }, ui: Ui): Promise<void> {
  const { server, path } = await clusterPath(flags.path, flags.server);
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.tenantCreate({ name, path, limits: limitsOf(flags) })));
  ui.result(reply, () => {
    ui.print(`tenant ${name} has ${shownText(path)}`);
    ui.note(`to let one of its machines in: cfs admin token create --client --tenant ${name} --grant root`);
  });
}

async function runSet(name: string, flags: LimitFlags, ui: Ui): Promise<void> {
  if ((flags.rate ?? flags.ops ?? flags.weight ?? flags.latency) === undefined)
    throw new UsageError("say what to change: --rate, --ops, --weight or --latency");
  const limits = limitsOf(flags, (await tenantNamed(name, flags, ui)).limits);
  const reply = await insist(() => withAdmin(flags.server, ui, (admin) => admin.tenantSet({ name, limits })));
  ui.result(reply, () => printTenants(reply.tenant ? [reply.tenant] : [], ui));
}

function printTenants(tenants: readonly Tenant[], ui: Ui): void {
  if (tenants.length === 0) return ui.print("there are no tenants; to make one: cfs admin tenant create NAME --path PATH");
  const shown = (value: number | undefined, format: (value: number) => string): string => ((value ?? 0) === 0 ? "-" : format(value ?? 0));
  const rows = tenants.map(({ name, machineCount, limits, path }) => [
    name,
    formatCount(machineCount),
    shown(limits?.bytesPerSec, (bytes) => `${formatBytes(bytes)}/s`),
    shown(limits?.opsPerSec, formatCount),
    shown(limits?.weight, formatCount),
    shown(limits?.latencyMs, (ms) => `${ms} ms`),
    path,
  ]);
  const columns = ["tenant", "machines", "rate", "ops/s", "weight", "latency", "directory"];
  ui.table(columns, rows);
}

export function adminTenantCommand(ui: Ui): Command {
  const example = ["cfs admin tenant create a --path /projects/a --rate 500M --ops 20000", "the directory must exist"] as const;
  const create = withLimitFlags(newCommand({ name: "create", description: "give a directory to a tenant", examples: [example] }))
    .argument("<name>", "up to 63 letters, digits and ._-")
    .requiredOption("--path <path>", clusterPathHelp)
    .action((name: string, flags: LimitFlags & { readonly path: string }) => runCreate(name, flags, ui));
  const set = newCommand({
    name: "set",
    description: "change the limits of a tenant",
    examples: [["cfs admin tenant set a --rate 1G", "its other limits stay"]],
  });
  withLimitFlags(set)
    .argument("<name>", "as in `cfs admin tenant list`")
    .action((name: string, flags: LimitFlags) => runSet(name, flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the tenants",
    examples: [["cfs admin tenant list", "with their limits"]],
  }).action(async ({ server }: ServerFlags) => {
    const { tenants } = await insist(() => withAdmin(server, ui, (admin) => admin.tenantList()));
    ui.result({ tenants }, () => printTenants(tenants, ui));
  });
  const remove = newCommand({
    name: "remove",
    description: "end the tokens, certificates and mounts of a tenant",
    examples: [["cfs admin tenant remove a", "its files stay"]],
  })
    .argument("<name>", "as in `cfs admin tenant list`")
    .action(async (name: string, { server }: ServerFlags) => {
      const reply = await insist(() => withAdmin(server, ui, (admin) => admin.tenantRemove({ name })));
      ui.result(reply, () => ui.print(`the machines of tenant ${name} have no access any more; its files stay`));
    });
  return newCommand({ name: "tenant", description: "confine teams to their directories", examples: [example] })
    .addCommand(create)
    .addCommand(set)
    .addCommand(list)
    .addCommand(remove);
}
