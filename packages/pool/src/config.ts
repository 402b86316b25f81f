/**
 * The configuration file of a pool, in the syntax of liveraid: one directive on each line.
 *
 * A path is the rest of its line, so it may contain blanks. A relative path starts at the file.
 */
import { existsSync, renameSync, statSync, writeFileSync } from "node:fs";
import { dirname, resolve } from "node:path";
import {
  CfsError,
  countBetween,
  isInside,
  oneOf,
  parseDuration,
  parseScrubPeriod,
  parseSize,
  parseSwitch,
  readConfigText,
  scrubPeriodMsDefault,
  typedPath,
  within,
} from "@cfs/core";
import { realPath } from "./paths.ts";
import { refusal } from "./refusal.ts";

const placements = ["mostfree", "roundrobin", "lfs", "pfrd", "epmfs"] as const;
export const columnsMax = 250;
export const levelsMax = 6;

export interface Config {
  readonly path: string;
  /** Directories by the names of their drives. */
  readonly data: Map<string, string>;
  /** The file of each level. Index 0 is what people call level 1. */
  readonly parity: string[];
  readonly content: string[];
  mountpoint: string | null;
  blockBytes: number;
  placement: (typeof placements)[number];
  /** How many stripes are encoded at a time. */
  parityThreads: number;
  /** The pause between attempts to restore what a full or failing drive has missed. */
  retrySeconds: number;
  hasPassthrough: boolean;
  /** No change waits for a drive, even where the kernel reports no sync. */
  hasWriteBehind: boolean;
  /** A mounted pool verifies all data once in this time. 0: never by itself. */
  scrubPeriodMs: number;
}

function invalid(message: string): never {
  throw new CfsError("INVALID", message);
}

function firstWord(text: string): [word: string, rest: string] {
  const [, word = "", rest = ""] = /^(\S*)\s*(.*)$/.exec(text.replace(/(^|\s)#.*/s, "").trim()) ?? [];
  return [word, rest];
}

const contentFilesMax = 1024;

/** A bare number counts KiB, as in liveraid. */
function blockBytesOf(text: string): number {
  return /^\d+$/.test(text) ? countBetween(4, 16_384)(text) * 1024 : within(parseSize, "4K", "16M")(text);
}

/** A bare number counts seconds, as in liveraid. */
function secondsOf(text: string): number {
  return /^\d+$/.test(text) ? countBetween(1, 86_400)(text) : Math.round(within(parseDuration, "1s", "1d")(text) / 1000);
}

export function parityName(level: number): string {
  return `parity${level + 1}`;
}

/** The level of a name like "parity2", from 0. Null for the name of a data drive. */
export function levelOfName(name: string): number | null {
  return /^parity\d+$/.test(name) ? countBetween(1, levelsMax)(name.slice(6)) - 1 : null;
}

/** The name and the path of the drive that a line defines. */
function driveOf(line: string): [name: string, path: string] | null {
  const [word, rest] = firstWord(line);
  const [first, path] = firstWord(rest);
  if (word === "data") return levelOfName(first) === null ? [first, path] : invalid(`the name ${first} is reserved for a parity level`);
  if (word === "parity") return /^\d+$/.test(first) ? [`parity${Number(first)}`, path] : ["parity1", rest];
  return /^\d-parity$/.test(word) ? [`parity${word[0]}`, rest] : null;
}

function pathInFile(file: string, text: string): string {
  if (text === "") invalid("the path is missing");
  const path = resolve(dirname(file), typedPath(text, dirname(file)));
  if (/^["'“‘]/.test(text) && !existsSync(path))
    invalid(`${text} begins with a quote; write the path without quotes, also if it has blanks`);
  if (/#\s/.test(text) && !existsSync(path)) invalid(`"#" in ${text} would be a part of the path; put a blank before a comment`);
  return path;
}

function readLine(config: Config, line: string): void {
  const absolute = (path: string): string => pathInFile(config.path, path);
  const [word, rest] = firstWord(line);
  const drive = driveOf(line);
  if (drive !== null) {
    const [name, path] = [drive[0], realPath(absolute(drive[1]))];
    const level = levelOfName(name);
    if (Buffer.byteLength(name) > 64 || name.includes("/")) invalid("the name of a drive has at most 64 bytes and no slash");
    if (level === null ? config.data.has(name) : config.parity[level] !== undefined) invalid(`${name} is defined twice`);
    if (level === null) config.data.set(name, path);
    else config.parity[level] = path;
  } else if (word === "content") config.content.push(realPath(absolute(rest)));
  // A pool that is mounted there must not look at itself.
  else if (word === "mountpoint") config.mountpoint = absolute(rest);
  else if (word === "blocksize") config.blockBytes = blockBytesOf(rest);
  else if (word === "placement") config.placement = oneOf(placements, "a placement")(rest);
  else if (word === "parity_threads") config.parityThreads = countBetween(1, 64)(rest);
  else if (word === "bitmap_interval") config.retrySeconds = secondsOf(rest);
  else if (word === "passthrough") config.hasPassthrough = parseSwitch(rest);
  else if (word === "write_behind") config.hasWriteBehind = parseSwitch(rest);
  else if (word === "scrub_every") config.scrubPeriodMs = parseScrubPeriod(rest);
  else if (word !== "") invalid(`"${word}" is not a directive`);
}

/** Each parity file has a copy beside it. So the metadata survives whatever the data survives. */
export function contentPaths({ content, parity }: Config): string[] {
  return [...new Set([...content, ...parity.map((path) => `${path}.content`)])];
}

function check(config: Config): void {
  const { data, parity, content } = config;
  if (data.size < 1 || data.size > columnsMax) invalid(`a pool needs 1 to ${columnsMax} lines "data NAME DIR"`);
  const gap = parity.length === 0 ? 0 : [...parity].findIndex((path) => path === undefined);
  if (gap >= 0) invalid(`the line "parity ${gap + 1} PATH" is missing`);
  if (content.length === 0) invalid('a pool needs a line "content PATH"');
  if (config.blockBytes % 4096 !== 0) invalid("blocksize must be a multiple of 4");
  const paths = [...data.values(), ...parity];
  for (const [index, path] of paths.entries()) {
    const outer = paths.find((other, at) => at !== index && isInside(path, other));
    if (outer === path || contentPaths(config).includes(path)) invalid(`${path} is used twice`);
    if (outer !== undefined) invalid(`${path} is inside the drive ${outer}`);
  }
  if (config.mountpoint !== null) checkApart(config, config.mountpoint);
}

/** A pool that reaches its own files through its mount would wait for itself. */
export function checkApart(config: Config, mountpoint: string): void {
  const paths = [...config.data.values(), ...config.parity, ...config.content, config.path];
  const path = paths.find((one) => isInside(one, mountpoint) || isInside(mountpoint, one));
  if (path !== undefined) throw refusal("INVALID", `the mount point ${mountpoint} and ${path} overlap`, "choose another directory");
}

export function parseConfig(path: string, text: string): Config {
  const defaults = {
    blockBytes: 256 << 10,
    placement: "mostfree",
    parityThreads: 4,
    retrySeconds: 300,
    hasPassthrough: false,
    hasWriteBehind: false,
  } as const;
  const config: Config = {
    path,
    data: new Map(),
    parity: [],
    content: [],
    mountpoint: null,
    scrubPeriodMs: scrubPeriodMsDefault,
    ...defaults,
  };
  let place = path;
  try {
    for (const [index, line] of text.split("\n").entries()) {
      place = `${path}, line ${index + 1}`;
      readLine(config, line);
      if (config.content.length > contentFilesMax) invalid(`a pool has ${contentFilesMax} content files at most`);
      if (config.data.size > columnsMax) break;
    }
    place = path;
    check(config);
  } catch (reason) {
    throw refusal("INVALID", `${place}: ${CfsError.from(reason).text}`, "docs/operating/pool.md explains the configuration");
  }
  return config;
}

export function readConfig(path: string): Config {
  if (statSync(path, { throwIfNoEntry: false })?.isFile() !== true)
    throw refusal("NOT_FOUND", `there is no configuration file ${path}`, "name it with -c FILE, or make one: cfs pool create --help");
  return parseConfig(realPath(resolve(path)), readConfigText(path));
}

export function driveLine(name: string, path: string): string {
  if (!/^[^\s#]+$/.test(name) || /\n|\s#|\s$/.test(path)) invalid(`a configuration file cannot hold "${name}" with "${path}"`);
  const level = levelOfName(name);
  return level === null ? `data ${name} ${path}` : `parity ${level + 1} ${path}`;
}

export interface ConfigChange {
  readonly config: Config;
  save(): void;
}

/**
 * Gives a drive another path, or removes it. Content files on the drive follow it. Throws if the
 * result is not valid. All other lines stay as they are.
 */
export function changeDrive(old: Config, name: string, path: string | null): ConfigChange {
  const lines = readConfigText(old.path).trimEnd().split("\n");
  const found = lines.findIndex((line) => driveOf(line)?.[0] === name);
  const after = lines.findLastIndex((line) => driveOf(line) !== null) + 1;
  lines.splice(found < 0 ? after : found, found < 0 ? 0 : 1, ...(path === null ? [] : [driveLine(name, path)]));
  const from = old.data.get(name);
  const others = [...old.data.values()].filter((other) => other !== from);
  const to = path ?? others.find((other) => !old.content.some((content) => isInside(content, other))) ?? others[0];
  const moved = lines.map((line) => {
    const [word, rest] = firstWord(line);
    const content = word === "content" ? realPath(pathInFile(old.path, rest)) : "";
    return from !== undefined && isInside(content, from) ? `content ${to}${content.slice(from.length)}` : line;
  });
  const text = `${moved.join("\n")}\n`;
  return {
    config: parseConfig(old.path, text),
    save: () => {
      writeFileSync(`${old.path}.new`, text, { flush: true, mode: statSync(old.path).mode });
      renameSync(`${old.path}.new`, old.path);
    },
  };
}
