/**
 * The .proto files as a stock client loads them: whole, and with Google's own files beside them.
 */
import { readdirSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import protobuf from "protobufjs";

const folder = fileURLToPath(new URL("../../proto/", import.meta.url));

export function stockRoot(): protobuf.Root {
  const root = new protobuf.Root();
  root.resolvePath = (_, name) =>
    name.startsWith("google/") ? createRequire(import.meta.url).resolve(`protobufjs/${name}`) : folder + name;
  return root.loadSync(readdirSync(folder));
}
