/** The commands of cfs as plain data, from their definitions. Manuals and completions use it. */
import { commandTree } from "@cfs/cli";

export interface Described {
  /** As one types it: `cfs admin node list`. */
  readonly path: string;
  readonly usage: string;
  readonly description: string;
  readonly terms: readonly (readonly [term: string, meaning: string])[];
  readonly flags: readonly { readonly long: string; readonly meaning: string; readonly hasValue: boolean }[];
  /** What `--help` shows at its end. */
  readonly examples: string;
  readonly children: readonly Described[];
}

const program = await commandTree();
type Command = typeof program;

function describe(command: Command, path: string): Described {
  const help = command.createHelp();
  let text = "";
  command.configureOutput({ writeOut: (more) => (text += more) }).outputHelp();
  const options = help.visibleOptions(command);
  // `help` is visible, but no command of the tree.
  const children = help.visibleCommands(command).filter((child) => command.commands.includes(child));
  return {
    path,
    usage: command.usage(),
    description: command.description(),
    terms: [
      ...help.visibleArguments(command).map((each) => [help.argumentTerm(each), help.argumentDescription(each)] as const),
      ...options.map((each) => [help.optionTerm(each), help.optionDescription(each)] as const),
    ],
    flags: options.flatMap(({ long, description, required }) =>
      long === undefined ? [] : { long, meaning: description, hasValue: required },
    ),
    examples: text.replace(command.helpInformation(), "").trim(),
    children: children.map((child) => describe(child, `${path} ${child.name()}`)),
  };
}

export function describedCommands(): Described {
  return describe(program, "cfs");
}

/** A command and all below it. */
export function flattened(command: Described): Described[] {
  return [command, ...command.children.flatMap(flattened)];
}

export function nameOf({ path }: Described): string {
  return path.slice(path.lastIndexOf(" ") + 1);
}
