/**
 * What mount(8) and fstab say to a mount helper: `mount.fuse.cfs SOURCE MOUNTPOINT [-sfnv] [-N NAMESPACE] [-t TYPE] [-o a,b=c]`.
 *
 * Options fall in four kinds: those of cfs, flags of a mount (mount-flag-words.ts), words for
 * mount(8) and the boot scripts that mean nothing here (_netdev, nofail, x-…), and those that cfs
 * does not know, which are refused unless `-s` asks for silence.
 * Source: mount(8) "External helpers", fuse(8).
 */
import { parseDataThreads } from "@cfs/client";
import { oneOf, parseOwnerId, splitSource } from "@cfs/core";
import { cacheModes } from "@cfs/mount";
import { parseTraceEndpoint, parseTraceLimit, parseTraceRatio } from "@cfs/traces";
import type { MountFlags } from "../commands/mount.ts";
import { cacheOptionsOf, parseCacheSize } from "../input/cache-flags.ts";
import { parseKerberosHost } from "../input/kerberos-flags.ts";
import { parsePath, parseServers, UsageError } from "../input/parse.ts";
import { parseLogLevel } from "../input/server-values.ts";
import { parseTransport } from "../input/transport-flags.ts";
import { parseMetrics } from "../nfs/values.ts";
import { FlagWords } from "./mount-flag-words.ts";
import { parseSubdir } from "./subdir.ts";

export interface HelperRequest extends MountFlags {
  readonly mountpoint: string;
  readonly isRemount: boolean;
  readonly serverUser?: string;
  /** `-f`: everything but the mount itself. */
  readonly isFake: boolean;
  /** Words about flags of the mount, one for each thing that was spoken of. */
  readonly flagWords: readonly string[];
}

/** Words for mount(8) and boot scripts, and what every mount of cfs does anyway. */
const idleWords: ReadonlySet<string> = new Set([
  "defaults", "noiversion", "auto", "noauto", "nouser", "nofail", "_netdev", "silent", "loud", "fg", "default_permissions", "nonempty",
  "big_writes", "seclabel",
]); // prettier-ignore
const idlePrefixes = ["x-", "X-", "comment="];

/** Other FUSE file systems take these, and fstab files of earlier releases have them. */
const foreignWords: ReadonlySet<string> = new Set([
  "iversion", "auto_unmount", "bg", "netdev", "user_id", "group_id", "rootmode", "fsname", "subtype", "max_read", "blksize",
  "context", "fscontext", "defcontext", "rootcontext",
]); // prettier-ignore

type Draft = { -readonly [Name in keyof Omit<MountFlags, "server">]: MountFlags[Name] } & {
  readonly flags: FlagWords;
  serverUser?: string;
};

const parseCacheMode = oneOf(cacheModes, "a cache mode");

const wordEffects: Readonly<Record<string, (draft: Draft) => void>> = {
  ro: (draft) => void (draft.ro = true),
  rw: (draft) => void (draft.ro = false),
  remount: () => undefined,
  allow_other: (draft) => void (draft.allowOther = true),
  noallow_other: (draft) => void (draft.allowOther = false),
  dev: (draft) => void (draft.dev = true),
  private_network: (draft) => void (draft.privateNetwork = true),
  kerberos: (draft) => void (draft.kerberos = true),
  nodev: (draft) => void (draft.dev = false),
  suid: (draft) => void (draft.suid = true),
  nodirect_writes: (draft) => void (draft.directWrites = false),
  write_behind: (draft) => void (draft.writeBehind = true),
  cache_passthrough: (draft) => void (draft.cachePassthrough = true),
  nocache_passthrough: (draft) => void (draft.cachePassthrough = false),
  nosupervisor: (draft) => void (draft.supervisor = false),
  nosuid: (draft) => void (draft.suid = false),
};

const valueEffects: Readonly<Record<string, (draft: Draft, value: string) => void>> = {
  cache_mode: (draft, value) => void (draft.cacheMode = parseCacheMode(value)),
  // mount(8) leaves the quotes around a path with a comma.
  cache_dir: (draft, value) => void (draft.cacheDir = parsePath(value.replace(/^"(.*)"$/s, "$1"))),
  cache_size: (draft, value) => void (draft.cacheSize = parseCacheSize(value)),
  data_threads: (draft, value) => void (draft.dataThreads = parseDataThreads(value)),
  uid: (draft, value) => void (draft.uid = parseOwnerId(value)),
  gid: (draft, value) => void (draft.gid = parseOwnerId(value)),
  log: (draft, value) => void (draft.log = parsePath(value)),
  transport: (draft, value) => void (draft.transport = parseTransport(value)),
  server_user: (draft, value) => void (draft.serverUser = value),
  kerberos_host: (draft, value) => void (draft.kerberosHost = parseKerberosHost(value)),
  http: (draft, value) => void (draft.http = parseMetrics(value)),
  trace_endpoint: (draft, value) => void (draft.traceEndpoint = parseTraceEndpoint(value)),
  trace_ratio: (draft, value) => void (draft.traceRatio = parseTraceRatio(value)),
  trace_limit: (draft, value) => void (draft.traceLimit = parseTraceLimit(value)),
  log_level: (draft, value) => void (draft.logLevel = parseLogLevel(value)),
};

/** False when nobody knows the option. */
function applyOption(draft: Draft, option: string): boolean {
  const [word, value] = splitOnce(option, "=");
  if (value === null && Object.hasOwn(wordEffects, word)) {
    wordEffects[word]?.(draft);
    return true;
  }
  if (value !== null && Object.hasOwn(valueEffects, word)) {
    valueEffects[word]?.(draft, value);
    return true;
  }
  if (draft.flags.say(option)) return true;
  // "user" and "users" stand for noexec, nosuid and nodev as well, unless they are taken back after
  // it.
  if (option === "user" || option === "users" || option === "owner" || option === "group") {
    draft.suid = false;
    draft.dev = false;
    if (option.startsWith("user")) draft.flags.say("noexec");
    return true;
  }
  if (foreignWords.has(word)) return true;
  return idleWords.has(option) || idlePrefixes.some((prefix) => option.startsWith(prefix));
}

function splitOnce(text: string, by: string): readonly [string, string | null] {
  const at = text.indexOf(by);
  return at < 0 ? [text, null] : [text.slice(0, at), text.slice(at + 1)];
}

interface HelperWords {
  readonly operands: string[];
  readonly options: string[];
  isFake: boolean;
  isSloppy: boolean;
}

/** mount(8) puts the operands first; by hand people put them anywhere. */
function readWords(args: readonly string[]): HelperWords {
  const words: HelperWords = { operands: [], options: [], isFake: false, isSloppy: false };
  for (let at = 0; at < args.length; at++) {
    const arg = args[at] ?? "";
    const withValue = /^-([oNt])(.*)$/s.exec(arg);
    if (withValue !== null) {
      const value = withValue[2] === "" ? args[++at] : withValue[2];
      if (value === undefined) throw new UsageError(`${arg} needs a value`);
      if (withValue[1] === "o") words.options.push(...(value.match(/(?:"[^"]*"|[^,])+/g) ?? []));
    } else if (/^-[sfnvrw]+$/.test(arg)) {
      words.isFake ||= arg.includes("f");
      words.isSloppy ||= arg.includes("s");
      if (arg.includes("r")) words.options.push("ro");
    } else if (arg.startsWith("-") && arg.length > 1) {
      throw new UsageError(`unknown flag ${arg}; this is called by mount(8): mount -t fuse.cfs HOST:PORT MOUNTPOINT -o OPTIONS`);
    } else words.operands.push(arg);
  }
  return words;
}

/** `dropped`: the options that mount(8) has left out. */
export function parseHelperArguments(
  args: readonly string[],
  dropped: (source: string, mountpoint: string) => readonly string[] = () => [],
): HelperRequest {
  const { operands, options, isFake, isSloppy } = readWords(args);
  const [source, mountpoint, ...more] = operands;
  if (source === undefined || mountpoint === undefined || more.length > 0) {
    throw new UsageError("expected HOST:PORT and MOUNTPOINT, as in: mount -t fuse.cfs 127.0.0.1:9400 /mnt/cfs");
  }
  const draft: Draft = {
    ro: false,
    cacheMode: "writethrough",
    directWrites: true,
    logLevel: "info",
    flags: new FlagWords(),
  };
  for (const option of [...dropped(source, mountpoint), ...options]) {
    if (!applyOption(draft, option) && !isSloppy)
      throw new UsageError(`unknown mount option "${option}"; docs/operating/cli.md lists those that there are`);
  }
  // Here the message can name the option as fstab spells it.
  cacheOptionsOf(draft, "cache_dir=DIR");
  const { flags, ...rest } = draft;
  const { source: servers, subdir } = splitSource(source);
  const origin = { server: parseServers(servers), ...(subdir !== undefined && { subdir: parseSubdir(subdir) }) };
  return { ...rest, ...origin, flagWords: flags.words, mountpoint, isFake, isRemount: options.includes("remount") };
}
