/** What a checkout of any release declares: commands, flags, gRPC and the exports of libraries. */
import { globSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { parseSync } from "oxc-parser";

/** The parts of commander and protobufjs that are read here. */
interface Command {
  readonly commands: readonly Command[];
  readonly options: readonly { short?: string; long?: string; envVar?: string; argChoices?: string[]; required: boolean }[];
  name(): string;
  aliases(): string[];
}

interface ProtoNode {
  readonly fullName: string;
  readonly nestedArray?: readonly ProtoNode[];
  readonly methodsArray?: readonly { name: string; requestType: string; responseType: string; responseStream?: boolean }[];
  readonly fieldsArray?: readonly { name: string; id: number; type: string; repeated: boolean }[];
  readonly values?: Readonly<Record<string, number>>;
}

function* commandLines(command: Command, parent: string): Generator<string> {
  for (const name of [command.name(), ...command.aliases()]) {
    const path = `${parent} ${name}`;
    yield path;
    for (const { short, long, envVar, argChoices = [], required } of command.options) {
      for (const flag of [short, long]) if (flag !== undefined) yield `${path} ${flag}${required ? " VALUE" : ""}`;
      for (const choice of argChoices) yield `${path} ${long}=${choice}`;
      if (envVar !== undefined) yield `${path} $${envVar}`;
    }
    for (const child of command.commands) yield* commandLines(child, path);
  }
}

/** No release exports its tree of commands. So this takes it from a run, with hidden parts. */
export async function commandsOf(checkout: string, runAny: () => Promise<unknown>): Promise<string[]> {
  const commander = createRequire(join(checkout, "packages/cli/"))("commander") as { Command: { prototype: { parseAsync: unknown } } };
  const { prototype } = commander.Command;
  const { parseAsync } = prototype;
  const lines: string[] = [];
  prototype.parseAsync = function (this: Command): void {
    lines.push(...commandLines(this, "command"));
  };
  await runAny();
  prototype.parseAsync = parseAsync;
  return lines;
}

function* protoLines({ fullName, nestedArray = [], methodsArray = [], fieldsArray = [], values = {} }: ProtoNode): Generator<string> {
  const own = `grpc ${fullName.slice(1)}`;
  for (const { name, requestType, responseType, responseStream } of methodsArray)
    yield `${own}/${name}(${requestType}) ${responseStream === true ? "stream " : ""}${responseType}`;
  for (const { name, id, type, repeated } of fieldsArray) yield `${own}.${name} = ${id} ${type}${repeated ? "[]" : ""}`;
  for (const [name, id] of Object.entries(values)) yield `${own}.${name} = ${id}`;
  for (const child of nestedArray) yield* protoLines(child);
}

export function grpcOf(checkout: string): string[] {
  const { parse } = createRequire(join(import.meta.dirname, "../../packages/api/"))("protobufjs") as {
    parse: (text: string, options: object) => { root: ProtoNode };
  };
  return globSync(join(checkout, "packages/*/proto/*.proto")).flatMap((file) => [
    ...protoLines(parse(readFileSync(file, "utf8"), { keepCase: true }).root),
  ]);
}

/** Types too, so it reads the source. */
function exportedNames(file: string): string[] {
  const entries = parseSync(file, readFileSync(file, "utf8")).module.staticExports.flatMap((statement) => statement.entries);
  return entries.flatMap(
    ({ exportName, moduleRequest }) => exportName.name ?? exportedNames(join(dirname(file), moduleRequest?.value ?? "")),
  );
}

/** The methods of a class, or the keys of an object such as the default options. */
function membersOf(value: unknown): string[] {
  if (typeof value === "function") return Object.getOwnPropertyNames(value.prototype ?? {}).filter((name) => name !== "constructor");
  return typeof value === "object" && value !== null && !Array.isArray(value) ? Object.keys(value) : [];
}

export async function exportsOf(checkout: string): Promise<string[]> {
  const lines: string[] = [];
  for (const library of ["raft-ts", "membership"]) {
    const folder = join(checkout, "packages", library);
    const { exports } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as {
      exports: Record<string, { "cfs-source": string }>;
    };
    for (const [subpath, target] of Object.entries(exports)) {
      const file = join(folder, target["cfs-source"]);
      const values = (await import(file)) as Record<string, unknown>;
      for (const name of exportedNames(file)) {
        const line = `export ${join(library, subpath)} ${name}`;
        lines.push(line, ...membersOf(values[name]).map((member) => `${line}.${member}`));
      }
    }
  }
  return lines;
}
