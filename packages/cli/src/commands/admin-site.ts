/** `cfs admin site`: directories that this cluster and another one replicate. */
import type { SiteIdPair, SiteInfo, SiteVerifyReply } from "@cfs/api";
import { CfsError, shellWord } from "@cfs/core";
import { type Command, Option } from "commander";
import { serverOption, withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { exitCodes } from "../exit.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import type { ClusterPath } from "../input/cluster-path.ts";
import { flag, formatAddress, orNoLimit, parseRate, repeatedFlag, UsageError } from "../input/parse.ts";
import { parseIdPairs, parseSiteAddress } from "../input/site-values.ts";
import { tokenText } from "../input/token-input.ts";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import { printConflicts, printSites, printVerification } from "../output/site-report.ts";
import type { Ended } from "../program.ts";
import { newCommand } from "./command.ts";
import type { CommandText } from "./command.ts";
import { parseConduit } from "./conduit.ts";

interface SiteFlags extends ServerFlags {
  readonly token?: string;
  readonly listen?: string;
  readonly address?: readonly string[];
  readonly conduit?: string;
  readonly oneWay?: true;
  readonly merge?: true;
  readonly bandwidth?: number;
  readonly role?: string;
  readonly mapUser?: readonly SiteIdPair[][];
  readonly mapGroup?: readonly SiteIdPair[][];
}

type Run = (place: ClusterPath, flags: SiteFlags) => Promise<void>;

const pathHelps = { needed: clusterPathHelp, one: "the shared directory, if there are several", all: "a shared directory (default: all)" };

function ask<Reply>({ server }: ServerFlags, ui: Ui, call: (admin: AdminClient) => Promise<Reply>): Promise<Reply> {
  return insist(() => withAdmin(server, ui, call));
}

function pathCommand(text: CommandText, kind: keyof typeof pathHelps, run: Run): Command {
  return newCommand(text)
    .argument(kind === "needed" ? "<path>" : "[path]", pathHelps[kind])
    .addOption(serverOption())
    .action(async (path: string | undefined, flags: SiteFlags) =>
      run(path === undefined ? { ...flags, path: "" } : await clusterPath(path, flags.server), flags),
    );
}

const addressOption = (help: string): Option =>
  new Option("--address <address>", `${help}; can be repeated`).argParser(repeatedFlag(parseSiteAddress));
const listenOption = (): Option =>
  new Option("--listen <address>", "where the coordinator takes the other site (usually port 9444)").argParser(flag(parseSiteAddress));
const bandwidthOption = (): Option =>
  new Option("--bandwidth <rate>", "bytes a second in each direction, such as 10M, or none").argParser(flag(orNoLimit(parseRate)));
const conduitOption = (): Option =>
  new Option("--conduit <address>", "both sites connect to this `cfs conduit`")
    .argParser(flag((text) => formatAddress(parseConduit(text))))
    .conflicts(["listen", "address"]);

function tokenCommand(ui: Ui): Command {
  const examples = [
    ["cfs admin site token /projects", "the other site connects to this one"],
    ["cfs admin site token /projects --conduit relay.example.org", "neither site accepts connections"],
  ] as const;
  const run: Run = async (place, { listen = "", address: addresses = [], conduit = "", oneWay }) => {
    const reply = await ask(place, ui, (admin) =>
      admin.siteToken({ path: place.path, listen, addresses, conduit, isOneWay: oneWay === true }),
    );
    ui.result(reply, () => {
      ui.print(reply.token);
      ui.note(`it works once, within an hour; the other site has to reach ${reply.addresses.join(", ")}`);
      ui.note(`run there: cfs admin site add ${shellWord(place.path)} --token TOKEN`);
    });
  };
  return pathCommand({ name: "token", description: "invite another cluster to replicate a directory", examples }, "needed", run)
    .option("--one-way", "the other site can only become a copy")
    .addOption(listenOption())
    .addOption(addressOption("where the other site reaches that port, as behind NAT"))
    .addOption(conduitOption());
}

function addCommand(ui: Ui): Command {
  const examples = [
    ["cfs admin site add /projects --token TOKEN", "both sites take writes"],
    ["cfs admin site add /backup --token - --one-way --bandwidth 20M", "a copy; the token comes from stdin"],
  ] as const;
  const run: Run = async (place, { token = "", oneWay, merge, address: addresses = [], bandwidth = 0, mapUser = [], mapGroup = [] }) => {
    const how = {
      isOneWay: oneWay === true,
      isMerged: merge === true,
      bytesPerSec: bandwidth,
      users: mapUser.flat(),
      groups: mapGroup.flat(),
    };
    const request = {
      path: place.path,
      key: await tokenText(token, ui.signal),
      addresses,
      ...how,
    };
    const reply = await ask(place, ui, (admin) => admin.siteAdd(request));
    ui.result(reply, () => {
      for (const { path, role, peerPath, peerClusterId } of reply.sites)
        ui.print(`${path} ${role === "copy" ? "is a copy of" : "replicates with"} ${peerPath} of the cluster ${peerClusterId.slice(0, 8)}`);
      ui.note("to watch the first copy: cfs admin site status");
    });
  };
  return pathCommand({ name: "add", description: "replicate the directory of a token into an empty one", examples }, "needed", run)
    .requiredOption("--token <token>", "from `cfs admin site token` on the other site; - reads it from stdin")
    .option("--one-way", "this site only follows the other one")
    .option("--merge", "the directory has files already; those that differ become conflicts")
    .addOption(bandwidthOption())
    .option("--map-user <theirs:mine>", "a user has another number here; can be repeated", repeatedFlag(parseIdPairs))
    .option("--map-group <theirs:mine>", "the same for a group", repeatedFlag(parseIdPairs))
    .addOption(addressOption("connect there, instead of where the token says"));
}

function setCommand(ui: Ui): Command {
  const examples = [
    ["cfs admin site set --bandwidth 5M", "the lower limit of the two sites holds"],
    ["cfs admin site set --role copy", "one way again; the other site needs --role source"],
  ] as const;
  const run: Run = async (place, { bandwidth: bytesPerSec, role = "", address: addresses = [], conduit = "", listen = "" }) => {
    if (bytesPerSec === undefined && [role, conduit, listen, ...addresses].join("") === "")
      throw new UsageError("name what to change", "see: cfs admin site set --help");
    const request = {
      path: place.path,
      ...(bytesPerSec !== undefined && { bytesPerSec }),
      role,
      addresses,
      conduit,
      listen,
    };
    const reply = await ask(place, ui, (admin) => admin.siteSet(request));
    ui.result(reply, () => printSites(reply.sites, ui));
  };
  return pathCommand({ name: "set", description: "change the limit, the role or the addresses", examples }, "one", run)
    .addOption(bandwidthOption())
    .addOption(new Option("--role <role>", "of this site").choices(["both", "source", "copy"]))
    .addOption(listenOption())
    .addOption(addressOption("where the site that has made the token is reached"))
    .addOption(conduitOption());
}

function statusCommand(ui: Ui, ended: Ended): Command {
  const examples = [["cfs admin site status", "exit code 3 if a failure holds up the replication"]] as const;
  return pathCommand({ name: "status", description: "show the link, the lag and the conflicts", examples }, "all", async (place) => {
    const reply = await ask(place, ui, (admin) => admin.siteStatus({ path: place.path }));
    if (reply.sites.some(({ state }) => ["disconnected", "stuck", "left"].includes(state))) ended.exitCode = exitCodes.unhealthy;
    ui.result(reply, () => printSites(reply.sites, ui));
  });
}

function verifyCommand(ui: Ui, ended: Ended): Command {
  const examples = [["cfs admin site verify", "exit code 3 if they differ"]] as const;
  return pathCommand(
    { name: "verify", description: "read all files on both sites, and compare them", examples },
    "one",
    async ({ server, path }) => {
      const reply = await withAdmin(server, ui, async (admin): Promise<SiteVerifyReply> => {
        using progress = new Progress(ui, { label: "verify", unit: "bytes", total: null });
        for await (const soFar of admin.siteVerify({ path })) {
          if (soFar.isDone) return soFar;
          progress.update(soFar.bytes);
        }
        throw new CfsError("UNREACHABLE", "the verification has ended without a result");
      });
      if (reply.differenceCount > 0) ended.exitCode = exitCodes.unhealthy;
      ui.result(reply, () => printVerification(reply, ui));
    },
  );
}

function rotateCommand(ui: Ui, ended: Ended): Command {
  const examples = [["cfs admin site rotate", "on either site; exit code 3 if it has to wait for the other one"]] as const;
  return pathCommand({ name: "rotate", description: "replace the keys of both sites now", examples }, "one", async (place) => {
    const reply = await ask(place, ui, (admin) => admin.siteRotate({ path: place.path }));
    if (reply.sites.some(({ isChangingKeys }) => isChangingKeys)) ended.exitCode = exitCodes.unhealthy;
    ui.result(reply, () => {
      for (const { path, isChangingKeys } of reply.sites) {
        ui.print(isChangingKeys ? `the keys of ${path} have not changed yet` : `both sites of ${path} have new keys`);
        if (isChangingKeys) ui.note("they change by themselves when the other site is connected, and runs release 0.3.0 or later");
      }
    });
  });
}

function conflictsCommand(ui: Ui): Command {
  const example = ["cfs admin site conflicts resolve 3fa29c01b7e4 --keep mine", "both sites get the version of this one"] as const;
  const examples = [["cfs admin site conflicts", "with the places of the losing versions"], example] as const;
  const list = pathCommand({ name: "conflicts", description: "list what both sites have changed", examples }, "all", async (place) => {
    const reply = await ask(place, ui, (admin) => admin.siteConflictList({ path: place.path }));
    ui.result(reply, () => printConflicts(reply, ui));
  });
  const resolve = newCommand({ name: "resolve", description: "keep one version, and delete the other", examples: [example] })
    .argument("<id>", "as in `cfs admin site conflicts`")
    .addOption(new Option("--keep <version>", "mine is that of the site that you ask").choices(["mine", "theirs"]).makeOptionMandatory())
    .addOption(serverOption())
    .action(async (id: string, { keep }: { readonly keep: string }) => {
      // The command above has the flag too, and takes it wherever it stands.
      await ask(list.opts<ServerFlags>(), ui, (admin) => admin.siteResolve({ id: id.trim().toLowerCase(), keep }));
      ui.result({ id, keep }, () => ui.print(`the version of ${keep === "mine" ? "this" : "the other"} site stays, on both sites`));
    });
  return list.addCommand(resolve);
}

function promotedLines({ path, snapshot }: SiteInfo): string[] {
  return [
    `${path} takes writes on this site; when both sites are promoted, their changes merge`,
    ...(snapshot === "" ? [] : [`the snapshot ${snapshot} has the last complete round`]),
  ];
}

function removedLines({ path, state }: SiteInfo): string[] {
  const rest = state === "invited" || state === "left" ? [] : ["run this on the other site too"];
  return [`${path} is not replicated any more; its files stay`, ...rest];
}

const changes = [
  {
    name: "pause",
    call: "sitePause",
    kind: "all",
    description: "stop both directions for a while",
    meaning: "programs go on, on both sites",
    lines: ({ path }: SiteInfo) => [`${path} is paused`],
  },
  {
    name: "resume",
    call: "siteResume",
    kind: "all",
    description: "go on after a pause",
    meaning: "on the site that has paused",
    lines: ({ path, state, problem }: SiteInfo) => [state === "paused" ? `${path}: ${problem}` : `${path} is replicated again`],
  },
  {
    name: "promote",
    call: "sitePromote",
    kind: "one",
    description: "let a one-way copy take over",
    meaning: "on the copy; later on its source, for the way back",
    lines: promotedLines,
  },
  {
    name: "remove",
    call: "siteRemove",
    kind: "one",
    description: "end the replication, or withdraw a token",
    meaning: "both sites keep their files",
    lines: removedLines,
  },
] as const;

export function adminSiteCommand(ui: Ui, ended: Ended): Command {
  const site = newCommand({
    name: "site",
    description: "replicate a directory with another cluster",
    examples: [
      ["cfs admin site token /projects", "on the site that has the files"],
      ["cfs admin site add /projects --token TOKEN", "on the other one"],
    ],
  });
  for (const make of [tokenCommand, addCommand, statusCommand, conflictsCommand, verifyCommand, setCommand, rotateCommand])
    site.addCommand(make(ui, ended));
  for (const { name, call, kind, description, meaning, lines } of changes) {
    const run: Run = async (place) => {
      const reply = await ask(place, ui, (admin) => admin[call]({ path: place.path }));
      ui.result(reply, () => ui.printLines(reply.sites.flatMap(lines)));
    };
    site.addCommand(pathCommand({ name, description, examples: [[`cfs admin site ${name}`, meaning]] }, kind, run));
  }
  return site;
}
