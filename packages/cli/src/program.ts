/**
 * The command tree, and the one way from arguments to an exit code.
 *
 * A command is a file in commands/: it declares its flags and examples, and calls a function
 * `runX(options, ui)` that does the work. To add one, list it in `commands`. Failures of all kinds
 * end here: one line for people, one JSON object with `--json`.
 */
import { oneOf, ownVersion, shownText } from "@cfs/core";
import { Command, type CommanderError, Help } from "commander";
import { describeFailure, exitCodes, type ExitCode, type Failure } from "./exit.ts";
import { logLevelFlag } from "./input/log-level-option.ts";
import { flag, UsageError } from "./input/parse.ts";
import { Ui, type UiParts } from "./output/output.ts";
import { addSiblingVerbs, withSafeHint } from "./verbs.ts";

/** Makes a command; its action leaves the exit code in `ended`. */
export type CommandFactory = (ui: Ui, ended: Ended) => Command;

/** How the command that ran wants the process to end; `ok` unless it says otherwise. */
export interface Ended {
  exitCode: ExitCode;
}

/** By name. To load all of them takes longer than many commands run. */
const commands: Readonly<Record<string, () => Promise<CommandFactory>>> = {
  setup: async () => (await import("./commands/setup.ts")).setupCommand,
  doctor: async () => (await import("./commands/doctor.ts")).doctorCommand,
  disks: async () => (await import("./commands/disks.ts")).disksCommand,
  server: async () => (await import("./commands/server.ts")).serverCommand,
  mount: async () => (await import("./commands/mount.ts")).mountCommand,
  umount: async () => (await import("./commands/umount.ts")).umountCommand,
  enrol: async () => (await import("./commands/enrol.ts")).enrolCommand,
  gateway: async () => (await import("./commands/gateway.ts")).gatewayCommand,
  agent: async () => (await import("./commands/agent.ts")).agentCommand,
  csi: async () => (await import("./commands/csi.ts")).csiCommand,
  kubernetes: async () => (await import("./commands/kubernetes.ts")).kubernetesCommand,
  conduit: async () => (await import("./commands/conduit.ts")).conduitCommand,
  status: async () => (await import("./commands/status.ts")).statusCommand,
  info: async () => (await import("./commands/info.ts")).infoCommand,
  top: async () => (await import("./commands/top.ts")).topCommand,
  du: async () => (await import("./commands/du.ts")).duCommand,
  login: async () => (await import("./commands/login.ts")).loginCommand,
  logout: async () => (await import("./commands/login.ts")).logoutCommand,
  admin: async () => (await import("./commands/admin.ts")).adminCommand,
  policy: async () => (await import("./commands/policy.ts")).policyCommand,
  clone: async () => (await import("./commands/clone.ts")).cloneCommand,
  sync: async () => (await import("./commands/sync.ts")).syncCommand,
  decrypt: async () => (await import("./commands/decrypt.ts")).decryptCommand,
  volume: async () => (await import("./commands/volume.ts")).volumeCommand,
  pool: async () => (await import("./commands/pool.ts")).poolCommand,
  fsck: async () => (await import("./commands/fsck.ts")).fsckCommand,
  quota: async () => (await import("./commands/quota.ts")).quotaCommand,
  trash: async () => (await import("./commands/trash.ts")).trashCommand,
  watch: async () => (await import("./commands/watch.ts")).watchCommand,
  warmup: async () => (await import("./commands/warmup.ts")).warmupCommand,
  repair: async () => (await import("./commands/repair.ts")).repairCommand,
  salvage: async () => (await import("./commands/salvage.ts")).salvageCommand,
  upgrade: async () => (await import("./commands/upgrade.ts")).upgradeCommand,
  bench: async () => (await import("./commands/bench.ts")).benchCommand,
  version: async () => (await import("./commands/version.ts")).versionCommand,
  reference: async () => (await import("./commands/reference.ts")).referenceCommand(commandTree),
  "mount-helper": async () => (await import("./commands/mount-helper.ts")).mountHelperCommand,
  "umount-helper": async () => (await import("./commands/umount-helper.ts")).umountHelperCommand,
};

/** If `word` names a command, the others are only names, which no alias may take. */
function loadCommands(word: string): Promise<CommandFactory[]> {
  const isKnown = Object.hasOwn(commands, word);
  return Promise.all(Object.entries(commands).map(async ([name, load]) => (isKnown && name !== word ? () => new Command(name) : load())));
}

async function buildProgram(ui: Ui, ended: Ended, word = ""): Promise<Command> {
  const program = new Command("cfs")
    .description("A POSIX file system from drives and machines.")
    .usage("COMMAND [options]")
    .version(ownVersion(), "-V, --version", "show the version of cfs")
    .helpOption("-h, --help", "show this help, or that of a command")
    .helpCommand("help [command]", "show the help of a command")
    .addHelpText(
      "after",
      "\nEvery command takes --help (with examples) and --json (one JSON value on stdout).\nExit codes: 0 ok, 1 failed, 2 wrong usage, 3 something is not healthy, 130 interrupted.",
    );
  for (const make of await loadCommands(word)) program.addCommand(make(ui, ended));
  settle(program, ui, program.name());
  return program;
}

/** All commands with their flags and texts, for manual pages and completions. None of them runs. */
export function commandTree(): Promise<Command> {
  const terminal = { write: (): void => undefined, isTerminal: false, columns: 80 };
  const ui = new Ui({ stdout: terminal, stderr: terminal, env: {}, signal: AbortSignal.abort(), nowMs: () => 0 });
  return buildProgram(ui, { exitCode: exitCodes.ok });
}

/**
 * What commander says about a wrong command line, as one sentence, and where to look; help and
 * version texts, which it throws too, stay as they are.
 */
function refuse(command: Command, path: string, reason: CommanderError): never {
  if (reason.exitCode === 0) throw reason;
  const message = reason.code === "commander.help" ? "a command is missing" : reason.message.replace(/^error: /, "").replaceAll("\n", " ");
  throw new UsageError(withSafeHint(message, command), `see: ${path} --help`);
}

/**
 * The same behaviour for every command of the tree: no exit of its own, texts to the terminals of
 * `ui`, errors that name the command.
 */
function settle(command: Command, ui: Ui, path: string): void {
  command
    .exitOverride((reason) => refuse(command, path, reason))
    .configureOutput({
      writeOut: (text) => ui.stdout.write(text),
      // Errors are printed by `report`, in one form for all kinds.
      writeErr: () => undefined,
      getOutHelpWidth: () => Math.min(ui.stdout.columns, 120),
      getErrHelpWidth: () => Math.min(ui.stderr.columns, 120),
      getOutHasColors: () => false,
      getErrHasColors: () => false,
    });
  // The parser that commander makes for choices knows only the exact words.
  for (const option of command.options)
    if (option.argChoices && option.long !== logLevelFlag) option.argParser(flag(oneOf(option.argChoices, "a choice")));
  addSiblingVerbs(command);
  showOtherNames(command);
  for (const child of command.commands) settle(child, ui, `${path} ${child.name()}`);
}

/** Commander would show the first alias beside the name, and none of the others. */
function showOtherNames(command: Command): void {
  const withoutAlias = (text: string): string => text.replace(/\|[a-z]+/, "");
  const help = new Help();
  command.configureHelp({
    subcommandTerm: (child) => withoutAlias(help.subcommandTerm(child)),
    commandUsage: (own) => withoutAlias(help.commandUsage(own)),
  });
  if (command.aliases().length > 0) command.addHelpText("after", `\nOther names: ${command.aliases().join(", ")}`);
}

function report(failure: Failure, ui: Ui): void {
  if (ui.isJson) {
    const { code, message, next } = failure;
    ui.result({ error: next === "" ? { code, message } : { code, message, next } }, () => undefined);
  } else {
    ui.note(`${ui.paintError("red", "cfs:")} ${failure.code}: ${shownText(failure.message)}`);
    if (failure.next !== "") ui.note(`  ${shownText(failure.next)}`);
  }
  if (failure.stack !== null) for (const line of failure.stack.split("\n")) ui.note(line);
}

function asksForJson(args: readonly string[]): boolean {
  const end = args.indexOf("--");
  return (end === -1 ? args : args.slice(0, end)).includes("--json");
}

/**
 * `cfs help WORD`: commander shows its own help for a word that is no command, as if none was
 * given.
 */
function mustKnow(program: Command, args: readonly string[]): void {
  const [first, word] = args;
  if (first !== "help" || word === undefined || word.startsWith("-")) return;
  if (program.commands.some((command) => command.name() === word || command.aliases().includes(word))) return;
  throw new UsageError(`unknown command '${word}'`, "see: cfs --help");
}

/** Runs `cfs ARGS`. Never throws and never exits the process: the caller uses the exit code. */
export async function runCli(args: readonly string[], parts: UiParts): Promise<ExitCode> {
  const ui = new Ui(parts);
  // Known before commander reads the flags, because a wrong flag must be reported in JSON as well.
  ui.isJson = asksForJson(args);
  const ended: Ended = { exitCode: exitCodes.ok };
  try {
    const program = await buildProgram(ui, ended, args[0]);
    mustKnow(program, args);
    if (args.length === 0) program.outputHelp();
    else await program.parseAsync([...args], { from: "user" });
    return ended.exitCode;
  } catch (reason) {
    const failure = describeFailure(reason);
    if (failure === null) return exitCodes.ok;
    report(failure, ui);
    return failure.exitCode;
  }
}
