/**
 * Reads the .proto files, which alone define the services. The program takes its methods and codecs
 * from them when it starts, and generate-types.ts takes the types.
 */
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";

const folder = new URL("../proto/", import.meta.url);
/** These have the services, and import the others. */
const protoFiles: readonly string[] = ["session.proto", "admin.proto", "dashboard.proto", "trust.proto", "maintenance.proto"];

export const structName = ".google.protobuf.Struct";

/** The options of proto/options.proto. */
export interface FieldOptions {
  readonly "(values)"?: string;
  readonly "(is_complete)"?: boolean;
  readonly "(max)"?: number;
  readonly "(count_max)"?: number;
}

export function optionsOf(field: protobuf.Field): FieldOptions {
  return field.options ?? {};
}

/** The package cfs.v1. Field names become camelCase. */
export function loadProtoFiles(options: protobuf.IParseOptions = {}): protobuf.Namespace {
  const root = new protobuf.Root();
  // protobufjs reads options without their declarations, whose import would slow down each start.
  root.resolvePath = (_, name) => (name === "options.proto" ? null : fileURLToPath(new URL(name, folder)));
  return root
    .loadSync([...protoFiles], options)
    .resolveAll()
    .lookup("cfs.v1") as protobuf.Namespace;
}

/** The key of a method in the table of its service: `driveAdd` for DriveAdd. */
export function keyOf({ name }: protobuf.Method): string {
  return name.charAt(0).toLowerCase() + name.slice(1);
}
