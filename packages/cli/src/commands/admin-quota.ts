/** `cfs admin quota`: limits of bytes and inodes for directories, users and groups. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Quota, QuotaTarget, QuotaValue } from "@cfs/api";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, orNoLimit, parseCount, parseDuration, parseSize, UsageError } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import { ownerId } from "../input/quota-values.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { quotaName, showQuotas } from "../output/quota-table.ts";
import { newCommand } from "./command.ts";

interface TargetFlags extends ServerFlags {
  readonly path?: string;
  readonly user?: string;
  readonly group?: string;
}

interface SetFlags extends TargetFlags {
  readonly bytes?: number;
  readonly inodes?: number;
  readonly soft?: number;
  readonly softInodes?: number;
  readonly grace?: number;
  readonly wait: boolean;
}

interface Aim {
  readonly server: ServerAddress;
  readonly target: QuotaTarget | null;
}

const pollMs = 200;
const oneTarget = "name one directory, user or group: PATH, --user or --group";

async function aimOf({ server, path, user, group }: TargetFlags, { signal }: Ui): Promise<Aim> {
  if ([path, user, group].filter((text) => text !== undefined).length > 1) throw new UsageError(oneTarget);
  if (user !== undefined) return { server, target: { kind: "user", id: await ownerId("user", user, signal), path: "" } };
  if (group !== undefined) return { server, target: { kind: "group", id: await ownerId("group", group, signal), path: "" } };
  if (path === undefined) return { server, target: null };
  const place = await clusterPath(path, server);
  return { server: place.server, target: { kind: "directory", id: 0, path: place.path } };
}

async function listed({ server, target }: Aim, ui: Ui): Promise<Quota[]> {
  const read = (): Promise<Quota[]> =>
    withAdmin(server, ui, async (admin) => {
      const quotas: Quota[] = [];
      let after = "";
      do {
        const page = await admin.quotaList({ target, after, onlyFullest: false });
        quotas.push(...page.quotas);
        after = page.next;
      } while (after !== "");
      return quotas;
    });
  const byName = (one: Quota, other: Quota): number =>
    one.kind.localeCompare(other.kind) || one.path.localeCompare(other.path) || one.id - other.id;
  return (await insist(read)).sort(byName);
}

async function runSet(flags: SetFlags, ui: Ui): Promise<void> {
  const { server, target } = await aimOf(flags, ui);
  const { bytes, inodes, soft, softInodes, grace } = flags;
  if (target === null) throw new UsageError(oneTarget);
  if ((bytes ?? inodes ?? soft ?? softInodes ?? grace) === undefined)
    throw new UsageError("say what to set: --bytes, --inodes, --soft, --soft-inodes or --grace");
  const valueOf = (value: number | undefined): QuotaValue | null => (value === undefined ? null : { value });
  const limits = { bytes: valueOf(bytes), inodes: valueOf(inodes), softBytes: valueOf(soft), softInodes: valueOf(softInodes) };
  const graceSec = valueOf(grace === undefined ? undefined : Math.ceil(grace / 1000));
  let { quota } = await insist(() => withAdmin(server, ui, (admin) => admin.quotaSet({ target, ...limits, graceSec })));
  using progress = new Progress(ui, { label: "the quota is set; counting files", unit: "items", total: null });
  while (flags.wait && quota?.isCounted === false) {
    progress.update(quota.used?.inodes ?? 0);
    await sleep(pollMs, undefined, { signal: ui.signal });
    [quota = null] = await listed({ server, target }, ui);
  }
  progress.end();
  await showQuotas({ quota }, quota ? [quota] : [], ui);
}

async function runRemove(flags: TargetFlags, ui: Ui): Promise<void> {
  const { server, target } = await aimOf(flags, ui);
  if (target === null) throw new UsageError(oneTarget);
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.quotaRemove({ target })));
  ui.result(reply, () => ui.print(`${reply.quota ? quotaName(reply.quota) : "it"} has no quota any more`));
}

function withTarget<Flags extends TargetFlags>(command: Command, run: (flags: Flags) => Promise<void>): Command {
  return command
    .argument("[path]", `a directory: ${clusterPathHelp}`)
    .option("--path <path>", "the same as the argument")
    .option("--user <user>", "a name or a number")
    .option("--group <group>", "a name or a number")
    .action((path: string | undefined) => {
      const flags = command.opts<Flags>();
      if (path !== undefined && flags.path !== undefined) throw new UsageError(oneTarget);
      return run({ ...flags, ...(path !== undefined && { path }) });
    });
}

export function adminQuotaCommand(ui: Ui): Command {
  const example = ["cfs admin quota set /projects/a --bytes 10T --inodes 50M", "for all files below it"] as const;
  const set = newCommand({
    name: "set",
    description: "set or change a quota; limits that you leave out stay",
    examples: [example, ["cfs admin quota set --user ada --bytes 1T --soft 800G --grace 3d", "for her files in all directories"]],
  });
  withTarget(set, (flags: SetFlags) => runSet(flags, ui))
    .option("--bytes <size>", "the hard limit of bytes, or none", flag(orNoLimit(parseSize)))
    .option("--inodes <count>", "the hard limit of files and directories, or none", flag(orNoLimit(parseCount)))
    .option("--soft <size>", "a limit of bytes that may be exceeded for the grace period", flag(orNoLimit(parseSize)))
    .option("--soft-inodes <count>", "the same for inodes", flag(orNoLimit(parseCount)))
    .option("--grace <duration>", "7d for a new quota", flag(parseDuration))
    .option("--no-wait", "return before the existing files are counted");
  const list = newCommand({
    name: "list",
    description: "show quotas and their usage",
    examples: [["cfs admin quota list", "all of them"]],
  });
  withTarget(list, async (flags: TargetFlags) => {
    const quotas = await listed(await aimOf(flags, ui), ui);
    if (quotas.length > 0) await showQuotas({ quotas }, quotas, ui);
    else ui.result({ quotas }, () => ui.print("there are no quotas; see: cfs admin quota set --help"));
  });
  const remove = newCommand({
    name: "remove",
    description: "end a quota",
    examples: [["cfs admin quota remove --user ada", "the files stay"]],
  });
  withTarget(remove, (flags: TargetFlags) => runRemove(flags, ui));
  return newCommand({ name: "quota", description: "limit the bytes and inodes of directories, users and groups", examples: [example] })
    .addCommand(set)
    .addCommand(list)
    .addCommand(remove);
}
