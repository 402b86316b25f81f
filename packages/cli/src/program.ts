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
import type { Guess } from "./guesses.ts";
import { groupByTask, taskHelp } from "./help-groups.ts";
import { logLevelFlag } from "./input/log-level-option.ts";
import { flag, UsageError } from "./input/parse.ts";
import { addServerUser } from "./input/server-user-flag.ts";
import { Ui, type UiParts } from "./output/output.ts";
import { adviceByLine } from "./peer-words.ts";
import { addSiblingVerbs, isVerb, safeExample, valueFlags, withSafeHint } from "./verbs.ts";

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
  dashboard: async () => (await import("./commands/dashboard.ts")).dashboardCommand,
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
    .addHelpText("after", taskHelp)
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
  const example = safeExample(command, /^unknown option '--([a-z-]+)/.exec(message)?.[1]);
  const flags = reason.code === "commander.excessArguments" ? valueFlags(command) : [];
  // The commands right below cfs and cfs admin are too many for one line.
  const verbs =
    reason.code === "commander.unknownCommand" && !/^cfs(?: admin)?$/.test(path) ? command.commands.map((one) => one.name()) : [];
  const hints = [
    adviceByLine.get(`${path} ${command.args[0]}`),
    flags.length > 0 && `a further value needs its flag, such as ${flags.join(" or ")}`,
    verbs.length > 0 && !message.includes("Did you mean") && `there are: ${verbs.join(", ")}`,
    example !== undefined && `for example: ${example}`,
    `see: ${path} --help`,
  ];
  throw new UsageError(withSafeHint(message, command), hints.filter(Boolean).join("; "));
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
  addServerUser(command, path);
  addSiblingVerbs(command);
  showNames(command, groupByTask(command, path));
  for (const child of command.commands) settle(child, ui, `${path} ${child.name()}`);
}

/**
 * Commander would show the first alias beside the name, and none of the others. A long list has
 * only names, which leaves space for the descriptions.
 */
function showNames(command: Command, isLong: boolean): void {
  const withoutAlias = (text: string): string => text.replace(/\|[a-z]+/, "");
  const help = new Help();
  command.configureHelp({
    subcommandTerm: (child) => (isLong ? child.name() : withoutAlias(help.subcommandTerm(child))),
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

function flagsOf(args: readonly string[]): readonly string[] {
  const end = args.indexOf("--");
  return end === -1 ? args : args.slice(0, end);
}

/** How far the words of a command line lead. */
interface Reading {
  /** The command line, with `--help` in place of the command `help`. */
  readonly args: readonly string[];
  readonly knownCount: number;
  /** The word behind them, if it can be meant as a part of the command. */
  readonly stray: string | null;
  /** Whether that word can also be an argument. */
  readonly mayBeArgument: boolean;
  readonly hadHelpWord: boolean;
}

function readingOf(program: Command, typed: readonly string[]): Reading {
  const args = [...typed];
  let [command, knownCount, hadHelpWord] = [program, 0, false];
  for (let word = args[0]; word !== undefined && !word.startsWith("-"); word = args[knownCount]) {
    const name = word;
    const child = command.commands.find((one) => one.name() === name || one.aliases().includes(name));
    const mayBeArgument = command.registeredArguments.length > 0;
    if (child !== undefined) [command, knownCount] = [child, knownCount + 1];
    else if (word === "help" && !mayBeArgument && !hadHelpWord) {
      args.splice(knownCount, 1);
      args.splice(args.includes("--") ? args.indexOf("--") : args.length, 0, "--help");
      hadHelpWord = true;
    } else return { args, knownCount, stray: mayBeArgument && !isVerb(word) ? null : word, mayBeArgument, hadHelpWord };
  }
  return { args, knownCount, stray: null, mayBeArgument: false, hadHelpWord };
}

/** Null after a success. */
function failureOf(program: Command, args: readonly string[]): Promise<Failure | null> {
  return program.parseAsync([...args], { from: "user" }).then(() => null, describeFailure);
}

/** Only this loads all commands, so a command line that is right starts as fast as it can. */
async function runGuessing(program: Command, reading: Reading, ui: Ui, ended: Ended): Promise<Failure | null> {
  const { args, knownCount, stray, mayBeArgument } = reading;
  const wantsHelp = flagsOf(args).some((word) => word === "--help" || word === "-h");
  // As it is typed, the line may be right. Then no guess may run in its place.
  const isTyped = mayBeArgument && !wantsHelp;
  const typedFailure = isTyped ? await failureOf(program, args) : null;
  if (isTyped && typedFailure === null) return null;
  const [{ guessesFor, hintFor, onlyLooks }, whole] = await Promise.all([import("./guesses.ts"), buildProgram(ui, ended)]);
  const explainsStray = ({ wordCount }: Guess): boolean => wordCount > knownCount;
  const guesses = guessesFor(whole, args, knownCount).filter((guess) => !mayBeArgument || explainsStray(guess));
  const [first] = guesses;
  if (typedFailure !== null) return first === undefined ? typedFailure : { ...typedFailure, next: hintFor(guesses) };
  if (first !== undefined && guesses.length === 1 && (wantsHelp ? explainsStray(first) : onlyLooks(first))) {
    if (!wantsHelp && !ui.isJson) ui.note(`cfs: this is: cfs ${first.path.join(" ")}`);
    return failureOf(whole, [...first.path, ...(wantsHelp ? ["--help"] : args.slice(first.wordCount))]);
  }
  if (first !== undefined && explainsStray(first))
    throw new UsageError(`unknown command '${args.slice(0, first.wordCount).join(" ")}'`, hintFor(guesses));
  if (reading.hadHelpWord && knownCount === 0) throw new UsageError(`unknown command '${stray}'`, "see: cfs --help");
  const failure = await failureOf(program, args);
  if (failure === null || first === undefined || failure.message.includes("Did you mean")) return failure;
  return { ...failure, next: `${hintFor(guesses)}; ${failure.next}` };
}

async function run(typed: readonly string[], ui: Ui, ended: Ended): Promise<Failure | null> {
  const program = await buildProgram(ui, ended, typed[0]);
  // To df(1) and free(1), -h means sizes with units, which cfs always shows.
  const meant = typed[0] === "df" || typed[0] === "free" ? typed.filter((word) => word !== "-h") : typed;
  const reading = readingOf(program, typed.length === 0 ? ["--help"] : meant);
  return reading.stray === null ? failureOf(program, reading.args) : runGuessing(program, reading, ui, ended);
}

/** Runs `cfs ARGS`. Never throws and never exits the process: the caller uses the exit code. */
export async function runCli(args: readonly string[], parts: UiParts): Promise<ExitCode> {
  const ui = new Ui(parts);
  // Known before commander reads the flags, because a wrong flag must be reported in JSON as well.
  ui.isJson = flagsOf(args).includes("--json");
  const ended: Ended = { exitCode: exitCodes.ok };
  const failure = await run(args, ui, ended).catch(describeFailure);
  if (failure === null) return ended.exitCode;
  report(failure, ui);
  return failure.exitCode;
}
