/** `cfs kubernetes server`: runs one server of the Helm chart, in a pod of a StatefulSet. */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { jsonLogger } from "@cfs/core";
import { isGrant } from "@cfs/trust";
import { type Command, Option } from "commander";
import { devicesOption } from "../input/device-flags.ts";
import { type Address, flag, listenAt, parseDuration, parsePath, repeatedFlag, UsageError, within } from "../input/parse.ts";
import { parseGrace } from "../input/server-values.ts";
import { withServerFlags, withShards } from "../input/server-flags.ts";
import type { AccountRule, Pod } from "../kubernetes/pod.ts";
import type { Ui } from "../output/output.ts";
import { localAddress } from "../setup/config-files.ts";
import { newCommand } from "./command.ts";
import { serverOptions, type ServerStartFlags } from "./server.ts";

interface PodFlags extends ServerStartFlags {
  readonly statefulSet: string;
  readonly objects: string;
  readonly identityToken: string;
  readonly nodeName: string;
  readonly zoneLabel?: string;
  readonly allow?: readonly AccountRule[];
  readonly probes: Address;
  readonly maintenance: number;
  readonly stopWait: number;
  readonly accountDir: string;
}

const defaultProbes: Address = { host: "0.0.0.0", port: 9402 };

function parseName(text: string): string {
  if (/^[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?$/.test(text)) return text;
  throw new UsageError(`"${text}" is no name of Kubernetes; it has up to 253 small letters, digits, dots and dashes`);
}

function parseRule(text: string): AccountRule {
  const [, subject, list = ""] = /^(system:serviceaccount:[a-z0-9-]{1,63}:[a-z0-9.-]{1,253})=(.+)$/.exec(text) ?? [];
  const grants = list.split(",");
  if (subject !== undefined && grants.every(isGrant)) return { subject, grants };
  throw new UsageError(`"${text}" is no rule such as system:serviceaccount:NAMESPACE:NAME=root,manage:/k8s`);
}

/** The pods of a StatefulSet have names that differ only in their number. */
function placeInSet({ statefulSet, advertise = [] }: PodFlags, listenPort: number): Pick<Pod, "ordinal" | "addressOf"> {
  const { host = "", port = 0 } = advertise[0] ?? {};
  const [, number, domain] = /^-(\d{1,4})(\..+)$/.exec(host.startsWith(statefulSet) ? host.slice(statefulSet.length) : "") ?? [];
  if (number === undefined) throw new UsageError(`--advertise must be the name of this pod in DNS, such as ${statefulSet}-0.SERVICE:9400`);
  return { ordinal: Number(number), addressOf: (at) => ({ host: `${statefulSet}-${at}${domain}`, port: port || listenPort }) };
}

async function runPod(flags: PodFlags, ui: Ui): Promise<void> {
  const { statefulSet, identityToken, nodeName, zoneLabel, allow: rules = [], maintenance: maintenanceMs, stopWait: stopWaitMs } = flags;
  const options = await serverOptions(flags, "join");
  if (options.authoritySecret !== null)
    throw new UsageError("a pod takes the secret of the authority from its Secret", "see --objects, and leave --authority-secret out");
  const place = placeInSet(flags, options.listen.port);
  const [{ KubeApi }, { ClusterObjects }, { serveProbes }, { runPodServer }] = await Promise.all([
    import("../kubernetes/kube-api.ts"),
    import("../kubernetes/cluster-objects.ts"),
    import("../kubernetes/probes.ts"),
    import("../kubernetes/pod-server.ts"),
  ]);
  const api = new KubeApi(flags.accountDir, process.env);
  mkdirSync(options.home, { recursive: true, mode: 0o700 });
  const objects = new ClusterObjects(api, flags.objects, join(options.home, "authority.secret"));
  const logger = jsonLogger((line) => ui.stderr.write(line), options.logLevel);
  const state = { isReady: false, isEmpty: false };
  const ports = { probesPort: flags.probes.port, local: localAddress(options.listen) };
  const pod = { ...place, ...ports, api, objects, logger, state, statefulSet, identityToken, rules, maintenanceMs };
  await using _probes = await serveProbes(flags.probes, state);
  await runPodServer(pod, options, { nodeName, zoneLabel, stopWaitMs }, ui);
  ui.result({ isStopped: true }, () => undefined);
}

function serverCommand(ui: Ui): Command {
  const command = newCommand({
    name: "server",
    description: "run a server in a pod of a StatefulSet; it makes or joins the cluster, and hands its work over before it stops",
    examples: [
      [
        "cfs kubernetes server --data /srv/d1 --advertise cfs-0.cfs:9400 --stateful-set cfs --objects cfs-authority --identity-token /identity/token --node-name n1",
        "the first pod; the chart deploy/helm/cfs sets these flags",
      ],
    ],
  });
  const duration = (flags: string, help: string, parse: (text: string) => number, usual: string): Option =>
    new Option(flags, help).argParser(flag(parse)).default(parse(usual), usual);
  const probes = new Option("--probes <address>", "where /live, /ready and /empty are served; all pods have the same port");
  return withShards(withServerFlags(command))
    .addOption(devicesOption())
    .requiredOption("--stateful-set <name>", "the StatefulSet of this pod", flag(parseName))
    .requiredOption("--objects <name>", "the Secret and the ConfigMap that the servers make for their authority", flag(parseName))
    .requiredOption("--identity-token <file>", "a token of the pod's service account for the audience cfs", flag(parsePath))
    .requiredOption("--node-name <name>", "the node of this pod; it becomes the label host", flag(parseName))
    .option("--zone-label <key>", "this label of the node becomes the label zone")
    .option("--allow <account=grants>", "let a service account enrol, with these grants; can be repeated", repeatedFlag(parseRule))
    .addOption(probes.argParser(flag(listenAt(defaultProbes))).default(defaultProbes, "0.0.0.0:9402"))
    .addOption(duration("--maintenance <duration>", "how long the others wait for this pod after a stop, 1s to 168h", parseGrace, "15m"))
    .addOption(
      duration(
        "--stop-wait <duration>",
        "how long a stop waits for the hand-over, 1s to 1h; a server that is needed stays longer",
        within(parseDuration, "1s", "1h"),
        "60s",
      ),
    )
    .option("--account-dir <dir>", "the files of the service account", flag(parsePath), "/var/run/secrets/kubernetes.io/serviceaccount")
    .action(async (flags: PodFlags) => runPod(flags, ui));
}

export function kubernetesCommand(ui: Ui): Command {
  return newCommand({
    name: "kubernetes",
    description: "what the Helm chart cfs runs in its pods",
    examples: [["cfs kubernetes server --help", "the flags that the chart takes in servers.extraArgs"]],
  }).addCommand(serverCommand(ui));
}
