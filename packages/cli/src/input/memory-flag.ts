/** `--memory` of a server: a size, a share of the machine, or `auto`. */
import { budgetBaseBytes, budgetBytesMin, usableMemoryBytes } from "@cfs/core";
import { Option } from "commander";
import { flag, parseSize, UsageError, within } from "./parse.ts";

export interface MemoryFacts {
  readonly usableBytes: number;
  /** The servers that share them. */
  readonly serverCount: number;
  /** What the pod has asked Kubernetes for; 0 elsewhere. */
  readonly requestBytes: number;
}

const parseBytes = within(parseSize, "256M", "16T");
const isAuto = (text: string): boolean => /^auto$/i.test(text);

function shareOf(text: string): number {
  const percent = Number(/^(\d{1,3}(?:[.,]\d{1,2})?)\s*%$/.exec(text)?.[1]?.replace(",", "."));
  if (percent >= 1 && percent <= 100) return percent / 100;
  throw new UsageError(`"${text}" is no share of the memory; say 1% to 100%`);
}

/** One spelling for each size, so that a repeated `cfs setup` finds its own value. */
function sizeText(sizeBytes: number): string {
  const mebibytes = Math.floor(sizeBytes / 2 ** 20);
  return mebibytes % 1024 === 0 ? `${mebibytes / 1024}G` : `${mebibytes}M`;
}

/** Returns text, because a share in a file must follow the machine. */
export function parseMemory(given: string): string {
  const text = given.trim();
  if (text.includes("%")) shareOf(text);
  else if (/^\d{1,7}$/.test(text)) throw new UsageError(`"${text}" has no unit; say for example 512M, 8G, 25% or auto`);
  else if (!isAuto(text)) return sizeText(parseBytes(text));
  return text;
}

/** By default the other half stays for the page cache, the indexer and mounts. */
export function memoryBytesOf(text: string, { usableBytes, serverCount, requestBytes }: MemoryFacts): number {
  if (text.includes("%")) return Math.max(budgetBytesMin, Math.floor(shareOf(text) * usableBytes));
  if (!isAuto(text)) return parseBytes(text);
  const shareBytes = Math.min(Math.floor(usableBytes / 2 / serverCount), requestBytes || Infinity);
  return Math.min(usableBytes, Math.max(budgetBaseBytes, shareBytes));
}

/** Kubernetes evicts first the pods that use more than they have asked for. */
export function memoryFacts(serverCount: number): MemoryFacts {
  return { usableBytes: usableMemoryBytes(), serverCount, requestBytes: Number(process.env["CFS_MEMORY_REQUEST"]) || 0 };
}

export function memoryOption(): Option {
  const text = "the memory of a server, such as 8G or 25% (default: auto; the servers share half of the host or cgroup)";
  return new Option("--memory <size>", text).argParser(flag(parseMemory));
}
