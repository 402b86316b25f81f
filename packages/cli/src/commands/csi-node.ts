/** `cfs csi node`: mounts volumes for the pods of one node of Kubernetes. */
import { homedir } from "node:os";
import { jsonLogger, type LogLevel, shownText } from "@cfs/core";
import { type Command, Option } from "commander";
import { type ServerFlags, serverOption } from "../admin/admin-client.ts";
import { type CacheFlags, mountCacheOf, withCacheFlags, withPassthroughFlags } from "../input/cache-flags.ts";
import { type EndpointFlags, endpointOption } from "../input/csi-endpoint.ts";
import { type HttpFlags, httpOption } from "../input/http-option.ts";
import { logLevelOption } from "../input/log-level-option.ts";
import { flag, parseDuration, UsageError } from "../input/parse.ts";
import { type StateDirFlags, stateDirOption } from "../input/state-dir-option.ts";
import { type WriteBehindFlags, writeBehindOption } from "../input/write-behind-option.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface NodeFlags extends CacheFlags, EndpointFlags, ServerFlags, StateDirFlags, HttpFlags, WriteBehindFlags {
  readonly nodeId: string;
  readonly keeperWait: number;
  readonly logLevel: LogLevel;
}

/** The limit of Kubernetes for the name of a node. */
function parseNodeId(text: string): string {
  if (/^\w[\w.-]{0,252}$/.test(text)) return text;
  throw new UsageError('the name of a node has up to 253 letters, digits, ".", "_" and "-"');
}

export function csiNodeCommand(ui: Ui): Command {
  const command = newCommand({
    name: "node",
    description: "mount volumes for the pods of this node, until SIGTERM",
    examples: [
      [
        "cfs csi node --endpoint unix:///csi/csi.sock --server cfs:9400 --node-id n1 --state-dir /var/lib/kubelet/plugins/cfs.csi",
        "as root",
      ],
    ],
  })
    .addOption(endpointOption())
    .addOption(serverOption())
    .requiredOption("--node-id <name>", "the name of this node in Kubernetes", flag(parseNodeId))
    .addOption(stateDirOption())
    .addOption(
      new Option("--keeper-wait <duration>", "after SIGTERM, wait so long for a keeper; without one the volumes fail")
        .argParser(flag(parseDuration))
        .default(3_600_000, "1h"),
    )
    .addOption(writeBehindOption())
    .addOption(httpOption())
    .addOption(logLevelOption());
  withPassthroughFlags(withCacheFlags(command));
  return command.action(async ({ endpoint, server, nodeId, stateDir, keeperWait, http, logLevel, ...flags }: NodeFlags) => {
    const { runNode } = await import("@cfs/csi/node");
    await runNode({
      socketPath: endpoint,
      http: http ?? null,
      nodeId,
      stateDirectory: stateDir,
      mount: { server, home: homedir(), logLevel, cache: mountCacheOf(flags), hasWriteBehind: flags.writeBehind },
      keeperWaitMs: keeperWait,
      logger: jsonLogger((line) => ui.stderr.write(line), logLevel),
      signal: ui.signal,
      onReady: () => ui.result({ endpoint, nodeId }, () => ui.print(`serving the node ${nodeId} at ${shownText(endpoint)}`)),
    });
  });
}
