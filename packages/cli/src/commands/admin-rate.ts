/** `cfs admin rate`: the limits of single machines, and what each rule is used for. */
import type { Rate, RateListReply } from "@cfs/api";
import { formatBytes, formatCount } from "@cfs/core";
import type { Command } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import type { ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { parseHexId, UsageError } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";
import { withLimitFlags } from "./limit-flags.ts";
import type { LimitFlags } from "./limit-flags.ts";

interface SetFlags extends LimitFlags {
  readonly background?: boolean;
}

function rowOf(rate: Rate): string[] {
  const of = (used: number, limit: number, format: (value: number) => string): string =>
    limit === 0 ? format(used) : `${format(used)} of ${format(limit)}`;
  const isCertificate = rate.kind === "client" && rate.id !== rate.name;
  return [
    rate.kind,
    rate.kind === "background" ? "-" : isCertificate ? `${rate.name} (${rate.id.slice(0, 8)})` : rate.name,
    of(rate.bytesPerSec, rate.limitBytesPerSec, formatBytes),
    of(rate.opsPerSec, rate.limitOpsPerSec, formatCount),
    rate.weight === 0 ? "-" : formatCount(rate.weight),
    rate.latencyMs === 0 ? "-" : `${rate.latencyMs} ms`,
    [rate.isHeld ? ["at its limit"] : [], rate.missesTarget ? ["misses its target"] : []].flat().join(", "),
  ];
}

function show(reply: RateListReply, without: string, ui: Ui): void {
  const columns = ["kind", "name", "bytes/s", "ops/s", "weight", "target", "state"];
  ui.result(reply, () => (reply.rates.length === 0 ? ui.print(without) : ui.table(columns, reply.rates.map(rowOf))));
}

async function runSet(client: string, { server, background = false, rate, ops, weight, latency }: SetFlags, ui: Ui): Promise<void> {
  if (background === (client !== "")) throw new UsageError("name either a machine or --background");
  if ((rate ?? ops ?? weight ?? latency) === undefined) throw new UsageError("say what to change: --rate, --ops, --weight or --latency");
  const request = {
    client,
    ...(rate !== undefined && { bytesPerSec: rate }),
    ...(ops !== undefined && { opsPerSec: ops }),
    ...(weight !== undefined && { weight }),
    ...(latency !== undefined && { latencyMs: latency }),
  };
  show(await insist(() => withAdmin(server, ui, (admin) => admin.rateSet(request))), "it has no rule of its own any more", ui);
}

export function adminRateCommand(ui: Ui): Command {
  const example = ["cfs admin rate set web1 --rate 100M --ops 5000", "for all mounts of that machine together"] as const;
  const set = newCommand({
    name: "set",
    description: "change the limits of a machine, or the weight of background work",
    examples: [
      example,
      ["cfs admin rate set web1 --rate none", "removes this limit; the others stay"],
      ["cfs admin rate set --background --weight 20", "rebuilds give way on a busy server"],
    ],
  });
  withLimitFlags(set)
    .argument("[machine]", "a machine, a mount or a certificate, as in `cfs admin client list`", parseHexId, "")
    .option("--background", "for rebuilds, moves and compaction; takes only --weight")
    .action((client: string, flags: SetFlags) => runSet(client, flags, ui));
  const list = newCommand({
    name: "list",
    description: "list the limits of tenants and machines, and their use",
    examples: [["cfs admin rate list", "the use of the last five seconds"]],
  }).action(async ({ server }: ServerFlags) => {
    show(await insist(() => withAdmin(server, ui, (admin) => admin.rateList())), "nobody has a limit; see: cfs admin rate set --help", ui);
  });
  const remove = newCommand({
    name: "remove",
    description: "remove all limits of a machine, or the weight of background work",
    examples: [["cfs admin rate remove web1", "the limits of its tenant stay"]],
  })
    .argument("[machine]", "as in `cfs admin rate list`", parseHexId, "")
    .option("--background", "for rebuilds, moves and compaction")
    .action((client: string, flags: SetFlags) =>
      runSet(client, { ...flags, weight: 0, ...(client !== "" && { rate: 0, ops: 0, latency: 0 }) }, ui),
    );
  return newCommand({ name: "rate", description: "limit machines, and see who is at a limit", examples: [example] })
    .addCommand(set)
    .addCommand(list)
    .addCommand(remove);
}
