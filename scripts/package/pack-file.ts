/**
 * Writes program.pack, from which loader.cjs runs the program.
 *
 *     size of the index 4 | index as JSON | parts
 *
 * The index names the chunk of each entry point, and three parts of each chunk by offset and size:
 * its code, V8's cache of that code, and a table of lines. Line 0 of the table lists the sources.
 * Line N describes line N of the code: `[from column, source, line of the source]` for each
 * stretch.
 */
import { writeFileSync } from "node:fs";
import { decode } from "@jridgewell/sourcemap-codec";
import type { OutputChunk } from "rolldown";
import { runOn } from "./architectures.ts";
import type { Bundle } from "./bundle.ts";
import type { MachineCode } from "./machine-code.ts";

/**
 * V8 accepts a cache only from the same Node with the same flags, so a process of its own does it.
 */
const compiler = `
  const { setFlagsFromString } = require("node:v8");
  const caches = JSON.parse(require("node:fs").readFileSync(0, "utf8")).map((code) => {
    setFlagsFromString("--no-lazy");
    const script = new (require("node:vm").Script)(code);
    setFlagsFromString("--lazy");
    return script.createCachedData().toString("base64");
  });
  console.log(JSON.stringify(caches));`;

function linesOf({ map }: OutputChunk): string {
  const sources = (map?.sources ?? []).map((path) => path.replace(/^.*\/node_modules\//, "node_modules/"));
  const lines = decode(map?.mappings ?? "").map((segments) =>
    segments
      .flatMap((segment) => (segment.length === 1 ? [] : [[segment[0], segment[1], segment[2] + 1]]))
      .filter(([, source, line], index, all) => source !== all[index - 1]?.[1] || line !== all[index - 1]?.[2]),
  );
  return [sources, ...lines].map((line) => JSON.stringify(line)).join("\n");
}

export function writePack(
  path: string,
  { chunks, entries }: Bundle,
  { architecture, node }: MachineCode,
  nodeFlags: readonly string[],
): void {
  const codes = chunks.map(({ code }) => `(function (exports, require, module, cfsRoot) {${code}\n})`);
  const caches = JSON.parse(runOn(architecture, node, [...nodeFlags, "-e", compiler], JSON.stringify(codes))) as string[];
  const parts: Buffer[] = [];
  let sizeBytes = 0;
  const add = (part: Buffer): number[] => {
    parts.push(part);
    sizeBytes += part.length;
    return [sizeBytes - part.length, part.length];
  };
  const places = chunks.map((chunk, at): [string, object] => [
    chunk.fileName,
    {
      code: add(Buffer.from(codes[at] ?? "")),
      cache: add(Buffer.from(caches[at] ?? "", "base64")),
      lines: add(Buffer.from(linesOf(chunk))),
    },
  ]);
  const index = Buffer.from(JSON.stringify({ entries, chunks: Object.fromEntries(places) }));
  const head = Buffer.alloc(4);
  head.writeUInt32LE(index.length);
  writeFileSync(path, Buffer.concat([head, index, ...parts]));
}
