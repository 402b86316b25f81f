/**
 * Writes generated/messages.ts: the types of the records that message-codec.ts makes, and of the
 * tables of services.ts. It writes the same file for the .proto file of @cfs/csi. `pnpm check` and
 * the set-up run it. The output has only types, so cfs runs without it.
 *
 * Why not a stock generator: those of protobufjs and proto-loader make every field optional or
 * mutable, and the others bring a codec of their own.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";
import { keyOf, loadProtoFiles, optionsOf, structName } from "./proto-files.ts";

const head = `// Generated from the .proto files by generate-types.ts. Change those, and run: pnpm types
import type * as rpc from "@cfs/rpc";
`;

const scalars: Readonly<Record<string, string>> = { string: "string", bool: "boolean", bytes: "Uint8Array" };

const union = (names: readonly string[]): string => names.map((name) => JSON.stringify(name)).join(" | ");

function commented({ comment }: protobuf.ReflectionObject, indent: string, code: string): string {
  return `${comment ? `${indent}/** ${comment.replaceAll("\n", " ").replaceAll("*/", "* /")} */\n` : ""}${indent}${code}\n`;
}

function valueType(field: protobuf.Field): string {
  const { resolvedType: type, repeated: isRepeated } = field;
  const { "(values)": values, "(is_complete)": isComplete = false } = optionsOf(field);
  if (field.map && field.type === "string") return "Readonly<Record<string, string>>";
  if (field.map) throw new Error(`${field.fullName} is a map: teach generate-types.ts its type first`);
  if (values !== undefined) return union(values.split(" "));
  if (type === null) return scalars[field.type] ?? "number";
  if (type.fullName === structName) return "rpc.JsonObject";
  if (isComplete) return `Required<${type.name}>`;
  return type instanceof protobuf.Enum || isRepeated ? type.name : `${type.name} | null`;
}

function fieldLine(field: protobuf.Field): string {
  const type = field.repeated ? `readonly (${valueType(field)})[]` : valueType(field);
  // A decoded record lacks only `optional` fields. A caller may also leave out a part of a request.
  // cfs only decodes the requests of CSI, so those have every part.
  const isPart = field.resolvedType instanceof protobuf.Type && !field.repeated && /^\.cfs\..*Request$/.test(field.parent?.fullName ?? "");
  const unset = field.partOf !== null && type === "string" ? " | undefined" : "";
  return commented(field, "  ", `readonly ${field.name}${field.partOf !== null || isPart ? "?" : ""}: ${type}${unset};`);
}

function methodLine(method: protobuf.Method): string {
  const kind = method.responseStream === true ? "ServerStreamMethod" : "UnaryMethod";
  return commented(method, "  ", `readonly ${keyOf(method)}: rpc.${kind}<${method.requestType}, ${method.responseType}>;`);
}

function declarationOf(item: protobuf.ReflectionObject): string[] {
  const declared = (code: string): string[] => [commented(item, "", `export ${code}`)];
  if (item instanceof protobuf.Enum) return declared(`type ${item.name} = ${union(Object.keys(item.values))};`);
  if (item instanceof protobuf.Type)
    return [
      ...declared(`interface ${item.name} {\n${item.fieldsArray.map(fieldLine).join("")}}`),
      ...item.nestedArray.flatMap(declarationOf),
    ];
  // The hot streams have no table: @cfs/rpc frames their messages itself.
  if (!(item instanceof protobuf.Service) || item.methodsArray.some(({ requestStream }) => requestStream)) return [];
  return declared(`interface ${item.name}Service {\n${item.methodsArray.map(methodLine).join("")}}`);
}

function writeTypes(definitions: protobuf.Namespace, output: URL): void {
  const text = [head, ...definitions.nestedArray.flatMap(declarationOf)].join("\n");
  mkdirSync(new URL(".", output), { recursive: true });
  // A new time of the file would make tsc check the package again.
  if (!existsSync(output) || readFileSync(output, "utf8") !== text) writeFileSync(output, text);
}

writeTypes(loadProtoFiles({ alternateCommentMode: true }), new URL("generated/messages.ts", import.meta.url));

const csiFolder = new URL("../../csi/", import.meta.url);
const csiRoot = protobuf.loadSync(fileURLToPath(new URL("proto/csi.proto", csiFolder))).resolveAll();
writeTypes(csiRoot.lookup("csi.v1") as protobuf.Namespace, new URL("src/generated/messages.ts", csiFolder));
