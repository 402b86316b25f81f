/**
 * The words after `npm run quickstart --`: a mount point, or demo, stop or destroy, and options.
 */
import { readFileSync } from "node:fs";
import { isAbsolute, relative, resolve } from "node:path";
import { Problem } from "./problem.ts";

export type Order =
  | {
      readonly verb: "start" | "demo";
      readonly mountPoint: string;
      readonly port: number | null;
      readonly nodes: number | null;
      readonly transport: string | undefined;
    }
  | { readonly verb: "demo sites"; readonly port: number | null }
  | { readonly verb: "stop" | "destroy" | "help" };

/** A file, because setup.mjs prints it before anything is installed. */
export const usage: string = readFileSync(new URL("usage.txt", import.meta.url), "utf8").trimEnd();

function parsePort(text: string | undefined): number {
  const port = Number(text);
  if (!Number.isInteger(port) || port < 1 || port > 65_535)
    throw new Problem(`--port needs a number from 1 to 65535, not "${text ?? ""}"`, usage);
  return port;
}

function parseNodes(text: string | undefined): number {
  if (/^[1-6]$/.test(text ?? "")) return Number(text);
  throw new Problem(`--nodes needs a number from 1 to 6, not "${text ?? ""}"`, usage);
}

function parseTransport(text = ""): string {
  if (["auto", "fabric", "tcp"].includes(text)) return text;
  throw new Problem(`--transport needs auto, fabric or tcp, not "${text}"`, usage);
}

/** `from` is the folder that a relative mount point is meant from. */
export function parseOrder(words: readonly string[], root: string, from: string): Order {
  let port: number | null = null;
  let nodes: number | null = null;
  let transport: string | undefined;
  const names: string[] = [];
  for (let index = 0; index < words.length; index++) {
    const word = words[index] ?? "";
    if (word === "--help" || word === "-h" || word === "help") return { verb: "help" };
    if (word === "--port") port = parsePort(words[++index]);
    else if (word.startsWith("--port=")) port = parsePort(word.slice("--port=".length));
    else if (word === "--nodes") nodes = parseNodes(words[++index]);
    else if (word.startsWith("--nodes=")) nodes = parseNodes(word.slice("--nodes=".length));
    else if (word === "--transport") transport = parseTransport(words[++index]);
    else if (word.startsWith("--transport=")) transport = parseTransport(word.slice("--transport=".length));
    else if (word.startsWith("-")) throw new Problem(`unknown option ${word}`, usage);
    else names.push(word);
  }
  const [name, extra] = names;
  if (name === "demo" && extra === "sites" && names.length === 2) return { verb: "demo sites", port };
  if (extra !== undefined) throw new Problem(`only one mount point is possible, not also "${extra}"`, usage);
  if (name === "stop" || name === "destroy") return { verb: name };
  const isNamed = name !== undefined && name !== "start" && name !== "demo";
  const mountPoint = isNamed ? resolve(from, name) : resolve(root, "mnt");
  const inside = relative(resolve(root, ".cfs-quickstart"), mountPoint);
  if (!inside.startsWith("..") && !isAbsolute(inside))
    throw new Problem(`${mountPoint} is where quickstart keeps the data`, "Choose another mount point.");
  return { verb: name === "demo" ? "demo" : "start", mountPoint, port, nodes, transport };
}
