/** `cfs policy`: one set of verbs for all settings of directories. */
import type { PolicyDirectory, PolicyStep, PolicyWish } from "@cfs/api";
import {
  CfsError,
  isInside,
  parseSettings,
  policyNames,
  policyTable,
  settingNamed,
  settingsOf,
  settingsUnder,
  withLiteralBackslashes,
} from "@cfs/core";
import type { Command } from "commander";
import { serverOption, withAdmin } from "../admin/admin-client.ts";
import type { AdminClient, ServerFlags } from "../admin/admin-client.ts";
import { insist } from "../admin/insist.ts";
import { clusterPath, clusterPathHelp, pathInMount } from "../input/cluster-path.ts";
import type { ClusterPath } from "../input/cluster-path.ts";
import { flag, formatServers, parsePath, UsageError } from "../input/parse.ts";
import type { ServerAddress } from "../input/parse.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";
import type { CommandText } from "./command.ts";

interface PlaceFlags extends ServerFlags {
  /** False for the default and for CFS_SERVER, which give way to a mount. */
  readonly isServerTyped: boolean;
}

interface ApplyFlags extends ServerFlags {
  readonly dryRun?: true;
  readonly prune?: true;
}

function settingsHelp(): string {
  const lines = policyNames.flatMap((policy) => {
    const { title, inheritance, rename } = policyTable[policy];
    const rows = settingsOf(policy).map(({ name, type, help, fallback }) => {
      const usual = fallback === undefined ? "" : ` (default: ${type.format(fallback)})`;
      return `    ${name.padEnd(21)} ${type.range.padEnd(12)} ${help}${usual}`;
    });
    return [`  ${inheritance === "all" ? "Each" : "The nearest"} ${title} above a file counts. A rename in or out ${rename}.`, ...rows];
  });
  return `\nSettings:\n${lines.join("\n")}`;
}

async function mustBeOneCluster(ofMount: ServerAddress, typed: ServerAddress, ui: Ui): Promise<void> {
  const known = formatServers(ofMount).split(",");
  const named = formatServers(typed);
  if (named.split(",").every((address) => known.includes(address))) return;
  // One server can have several names.
  const idOf = (server: ServerAddress): Promise<string> => withAdmin(server, ui, async (admin) => (await admin.status()).clusterId);
  if ((await idOf(typed)) === (await idOf(ofMount))) return;
  const next = "leave out --server, or give a path from the root of the file system";
  throw new UsageError(`the path is in a mount of ${known[0]}, and --server ${named} is another cluster`, next);
}

/** A path in a mount is literal. One from the root of the file system is as `list` prints it. */
async function placeOf(text: string | undefined, flags: PlaceFlags, ui: Ui): Promise<ClusterPath> {
  const { server, path } = await clusterPath(text, flags.server);
  if (text === undefined || (await pathInMount(parsePath(text))) === null) return { server, path };
  if (flags.isServerTyped) await mustBeOneCluster(server, flags.server, ui);
  return { server, path: withLiteralBackslashes(path) };
}

async function allOf<Page, Item>(pages: AsyncIterable<Page>, itemsOf: (page: Page) => readonly Item[]): Promise<Item[]> {
  const items: Item[] = [];
  for await (const page of pages) items.push(...itemsOf(page));
  return items;
}

function printStep({ path, changes }: PolicyStep, ui: Ui): void {
  for (const { name, before, after } of changes) {
    const what = after === "" ? `unset ${name}` : `${name}=${after}`;
    const { help, loss, type } = settingNamed(name);
    const isLowered = before !== "" && after !== "" && type.parse(after) < type.parse(before);
    const meaning = before === "" ? help : `was ${before}`;
    ui.print(`${path}: ${what} ${ui.paint("dim", `(${meaning})`)}${isLowered && loss ? `: ${loss}` : ""}`);
  }
}

/** It is no error: a directory below may have zstd, or this one may get it later. */
async function warnOfIdleAge(server: ServerAddress, path: string, ui: Ui): Promise<void> {
  const { settings } = await insist(() => withAdmin(server, ui, (admin) => admin.policyShow({ path })));
  if (settings.some(({ name, value }) => name === "compress" && value === "zstd")) return;
  ui.note("cfs: warning: compress.after has an effect only with zstd, which this directory lacks; also set compress=zstd");
}

async function runSet(text: string, words: Omit<PolicyWish, "path">, flags: PlaceFlags, ui: Ui): Promise<void> {
  if (/^[a-z.-]+=/.test(text) && words.set.some((word) => !word.includes("=")))
    throw new UsageError("the directory comes before its settings", "for example: cfs policy set /projects/a quota.bytes=10G");
  // A wrong word is wrong usage, also without a server.
  const given = parseSettings(words.set);
  const { server, path } = await placeOf(text, flags, ui);
  const request = { ...words, path, mayShorten: true };
  const { steps } = await insist(() => withAdmin(server, ui, (admin) => admin.policySet(request)));
  ui.result({ steps }, () => {
    for (const step of steps) printStep(step, ui);
    if (steps.length === 0) ui.print(`nothing to change on ${path} itself; for what it inherits, see: cfs policy show`);
  });
  if ("compress.after" in given) await warnOfIdleAge(server, path, ui);
}

async function runShow(text: string, flags: PlaceFlags, ui: Ui): Promise<void> {
  const { server, path } = await placeOf(text, flags, ui);
  const reply = await insist(() => withAdmin(server, ui, (admin) => admin.policyShow({ path })));
  const rows = reply.settings.map(({ name, value, from, excluded }) => [name, value, from, excluded && `not here: ${excluded}`]);
  const columns = ["setting", "value", "from", ""];
  ui.result(reply, () => (rows.length === 0 ? ui.print(`no setting holds in ${reply.path}`) : ui.table(columns, rows)));
}

async function runList(text: string | undefined, flags: PlaceFlags, ui: Ui, print: (all: PolicyDirectory[]) => void): Promise<void> {
  const { server, path } = await placeOf(text, flags, ui);
  const directories = await insist(() =>
    withAdmin(server, ui, async (admin) => {
      const all = await allOf(admin.policyList({ limit: 0 }), (page) => page.directories);
      // A viewer and the administrator of a tenant may not ask about the root.
      if (path === "/") return all;
      const { path: top } = await admin.policyShow({ path }).catch((reason: unknown) => {
        // A deleted directory keeps some settings.
        const gone = path.replace(/\/$/, "");
        if (CfsError.from(reason).code !== "NOT_FOUND" || !all.some((one) => isInside(one.path, gone))) throw reason;
        return { path: gone };
      });
      return all.filter((one) => isInside(one.path, top));
    }),
  );
  ui.result({ directories }, () => print(directories));
}

function printList(directories: readonly PolicyDirectory[], ui: Ui): void {
  if (directories.length === 0) return ui.print("no directory has a setting; see: cfs policy set --help");
  const rows = directories.map(({ path, settings, isDeleted }) => [
    isDeleted ? `${path} (deleted)` : path,
    settings.map(({ name, value }) => `${name}=${value}`).join(" "),
  ]);
  ui.table(["directory", "settings"], rows);
}

/** The wishes, and the removal of each setting that they do not name. */
function pruned(wishes: readonly PolicyWish[], present: readonly PolicyDirectory[]): PolicyWish[] {
  const byPath = Map.groupBy(present, ({ path }) => path);
  const named = new Set(wishes.map(({ path }) => path));
  const others = [...byPath.keys()].filter((path) => !named.has(path)).map((path) => ({ path, set: [] }));
  return [...wishes, ...others].map(({ path, set }) => {
    const given = parseSettings(set);
    const unset = (byPath.get(path) ?? [])
      .flatMap(({ settings }) => settings)
      .filter(({ name, value }) => !(name in given) && settingNamed(name).type.parse(value) !== settingNamed(name).fallback);
    return { path, set, unset: unset.map(({ name }) => name) };
  });
}

/** The usual advice does not fit a file, or a server that has answered before. */
function failApply(cause: unknown): never {
  if (!(cause instanceof CfsError)) throw cause;
  const advised = (text: string, next: string): CfsError => new CfsError(cause.code, text, { cause, details: { next } });
  if (cause.code === "UNREACHABLE") throw advised("the connection to a server was lost", "when it is back, run the same command again");
  if (cause.code !== "NOT_FOUND") throw cause;
  if (cause.text.includes("\uFFFD")) throw advised(cause.text, "this path is not UTF-8; save the file as UTF-8");
  throw advised(cause.text, "a path in the file must exist, and begins at the root of the file system; leave out the mount point");
}

/** Each step is a call of its own, so the audit log has each change in full. */
export async function apply(admin: AdminClient, wishes: PolicyWish[], { dryRun, prune }: ApplyFlags, ui: Ui): Promise<void> {
  const exact = pruned(wishes, await insist(() => allOf(admin.policyList({ limit: 0 }), (page) => page.directories)));
  const steps = await insist(() => allOf(admin.policyPlan({ wishes: prune ? exact : wishes }), (page) => page.steps)).catch(failApply);
  for (const step of steps) {
    const set = step.changes.filter(({ after }) => after !== "").map(({ name, after }) => `${name}=${after}`);
    const unset = step.changes.filter(({ after }) => after === "").map(({ name }) => name);
    try {
      if (!dryRun) await insist(() => admin.policySet({ path: step.path, set, unset, mayShorten: false }));
    } catch (reason) {
      ui.note(`stopped at ${step.path}; the changes so far stay, and the same command goes on`);
      failApply(reason);
    }
    ui.item("steps", step, () => printStep(step, ui));
  }
  const notInFile = prune ? [] : exact.filter(({ unset }) => unset.length > 0).map(({ path, unset }) => ({ path, names: unset }));
  ui.result({ steps, notInFile, isDryRun: dryRun === true }, () => {
    const near = notInFile.filter(({ path }) => wishes.some((wish) => isInside(path, wish.path)));
    for (const { path, names } of near) ui.print(`${path} also has ${names.join(", ")}, which the file lacks; see: cfs policy unset`);
    if (near.length < notInFile.length) ui.print("directories outside the file's trees keep their settings; see: cfs policy list");
    if (steps.length === 0) ui.print("nothing to change");
    else if (dryRun) ui.print("this was a dry run, and nothing was changed");
  });
}

export function policyCommand(ui: Ui): Command {
  const example = ["cfs policy set /projects/a trash=7d quota.bytes=10T dedupe=on", "for all files below it"] as const;
  const description = "show and change the settings of directories, such as quotas and the trash";
  const group = newCommand({ name: "policy", description, examples: [example] }).addHelpText("after", settingsHelp);
  const verb = (name: string, text: string, ...examples: CommandText["examples"]): Command => {
    const command = newCommand({ name, description: text, examples }).addOption(serverOption());
    command.hook("preAction", () => void command.setOptionValue("isServerTyped", command.getOptionValueSource("server") === "cli"));
    group.addCommand(command);
    return command;
  };
  const belowHelp = `only at and below this directory: ${clusterPathHelp}`;
  verb("set", "set or change settings of a directory; its others stay", example)
    .argument("<path>", clusterPathHelp)
    .argument("<settings...>", "each is NAME=VALUE")
    .addHelpText("after", settingsHelp)
    .action((path: string, set: string[], flags: PlaceFlags) => runSet(path, { set, unset: [] }, flags, ui));
  verb("unset", "remove settings of a directory", ["cfs policy unset /projects/a dedupe quota", "quota stands for all of quota.*"])
    .argument("<path>", clusterPathHelp)
    .argument("<names...>", "see: cfs policy set --help")
    .action((path: string, words: string[], flags: PlaceFlags) =>
      runSet(path, { set: [], unset: words.flatMap(settingsUnder).map(({ name }) => name) }, flags, ui),
    );
  verb("show", "show each setting that holds at a path", ["cfs policy show /projects/a/src", "with the directory that it comes from"])
    .argument("[path]", clusterPathHelp, ".")
    .action((path: string, flags: PlaceFlags) => runShow(path, flags, ui));
  verb("list", "list the directories that have settings", ["cfs policy list", "all of them"])
    .argument("[path]", belowHelp)
    .action((path: string | undefined, flags: PlaceFlags) => runList(path, flags, ui, (all) => printList(all, ui)));
  verb("export", "print the settings as YAML", ["cfs policy export > policies.yaml", "for cfs policy apply"])
    .argument("[path]", belowHelp)
    .action(async (path: string | undefined, flags: PlaceFlags) => {
      const { policyLines } = await import("../input/policy-file.ts");
      await runList(path, flags, ui, (all) => ui.printLines(policyLines(all)));
    });
  const dryExample = ["cfs policy apply policies.yaml --dry-run", "shows what would change"] as const;
  verb("apply", "check a whole file of settings, and then set them; it never shortens a retention", dryExample)
    .argument("<file>", "YAML of up to 1 MiB, with paths from the root of the file system; - is stdin", flag(parsePath))
    .option("--dry-run", "check the file, and change nothing")
    .option("--prune", "also remove each setting that the file lacks, in the whole file system")
    .addHelpText("after", "\nA file:\n  /projects/a:\n    trash: 7d\n    quota.bytes: 10T")
    .action(async (file: string, flags: ApplyFlags) => {
      const { readPolicyFile } = await import("../input/policy-file.ts");
      const wishes = await readPolicyFile(file, ui.signal);
      await withAdmin(flags.server, ui, (admin) => apply(admin, wishes, flags, ui));
    });
  return group;
}
