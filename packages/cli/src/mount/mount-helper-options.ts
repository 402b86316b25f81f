/**
 * What mount(8) and fstab say to a mount helper: `mount.fuse.cfs SOURCE MOUNTPOINT [-sfnv] [-N NAMESPACE] [-t TYPE] [-o a,b=c]`.
 *
 * Options fall in four kinds: those of cfs, flags of a mount (mount-flag-words.ts), words for
 * mount(8) and the boot scripts that mean nothing here (_netdev, nofail, x-…), and those that cfs
 * does not know or does not keep, which are refused unless `-s` asks for silence. So an option that
 * is taken has its effect.
 * Source: mount(8) "External helpers", fuse(8).
 */
import type { LogLevel } from "@cfs/core";
import { type CacheMode, cacheModes } from "@cfs/mount";
import { parseLogLevel } from "../commands/server.ts";
import { countBetween, parseServers, type ServerAddress, UsageError } from "../input/parse.ts";
import { parseTransport, type TransportFlags } from "../input/transport-flags.ts";
import { FlagWords } from "./mount-flag-words.ts";

export interface HelperRequest extends TransportFlags {
  readonly server: ServerAddress;
  readonly mountpoint: string;
  readonly isRemount: boolean;
  /** `-f`: everything but the mount itself. */
  readonly isFake: boolean;
  readonly readOnly: boolean;
  /** Null: nothing was said. */
  readonly allowOther: boolean | null;
  readonly dev: boolean;
  readonly suid: boolean;
  readonly cacheMode: CacheMode;
  readonly directWrites: boolean;
  readonly uid: number | null;
  readonly gid: number | null;
  readonly log: string | null;
  readonly logLevel: LogLevel;
  /** Words about flags of the mount, one for each thing that was spoken of. */
  readonly flagWords: readonly string[];
}

/** Words for mount(8) and boot scripts, and what every mount of cfs does anyway. */
const idleWords: ReadonlySet<string> = new Set([
  "defaults", "noiversion", "auto", "noauto", "nouser", "nofail", "_netdev", "silent", "loud", "fg", "default_permissions", "nonempty",
  "big_writes", "seclabel",
]); // prettier-ignore
const idlePrefixes = ["x-", "X-", "comment="];

/**
 * The kernel lists these of a FUSE mount, so mount(8) repeats them with a remount; then they ask
 * for nothing new.
 */
const kernelPrefixes = [
  "user_id=",
  "group_id=",
  "rootmode=",
  "max_read=",
  "blksize=",
  "context=",
  "fscontext=",
  "defcontext=",
  "rootcontext=",
];

/** What cfs does not do, though other file systems take the option: by its name, up to the "=". */
const refusals: Readonly<Record<string, string>> = {
  iversion: "cfs counts no versions of inodes",
  auto_unmount: "a mount whose process has ended stays, so that nobody writes below it; take it away with: cfs umount --lazy MOUNTPOINT",
  bg: "mount(8) tries cfs once; use x-systemd.automount, or nofail",
  user_id: "the mount belongs to the user who mounts; uid= says whose the files are",
  group_id: "the mount belongs to the user who mounts; gid= says whose the files are",
  rootmode: "the root has the mode that it has on the server",
  fsname: "the source of a mount is its server, HOST:PORT",
  subtype: "the type of a mount is fuse.cfs",
  max_read: "cfs reads as much at once as the kernel allows",
  blksize: "only for mounts of block devices",
  context: "cfs sets no labels of SELinux",
  fscontext: "cfs sets no labels of SELinux",
  defcontext: "cfs sets no labels of SELinux",
  rootcontext: "cfs sets no labels of SELinux",
};

interface Draft {
  isRemount: boolean;
  readOnly: boolean;
  allowOther: boolean | null;
  dev: boolean;
  suid: boolean;
  cacheMode: CacheMode;
  directWrites: boolean;
  uid: number | null;
  gid: number | null;
  log: string | null;
  logLevel: LogLevel;
  transport?: TransportFlags["transport"];
  privateNetwork?: true;
  readonly flags: FlagWords;
}

const parseId = countBetween(0, 4_294_967_294);

function parseCacheMode(text: string): CacheMode {
  const mode = cacheModes.find((name) => name === text);
  if (mode === undefined) throw new UsageError(`cache_mode=${text} is not one of ${cacheModes.join(", ")}`);
  return mode;
}

const wordEffects: Readonly<Record<string, (draft: Draft) => void>> = {
  ro: (draft) => void (draft.readOnly = true),
  rw: (draft) => void (draft.readOnly = false),
  remount: () => undefined,
  allow_other: (draft) => void (draft.allowOther = true),
  noallow_other: (draft) => void (draft.allowOther = false),
  dev: (draft) => void (draft.dev = true),
  private_network: (draft) => void (draft.privateNetwork = true),
  nodev: (draft) => void (draft.dev = false),
  suid: (draft) => void (draft.suid = true),
  nodirect_writes: (draft) => void (draft.directWrites = false),
  nosuid: (draft) => void (draft.suid = false),
};

const valueEffects: Readonly<Record<string, (draft: Draft, value: string) => void>> = {
  cache_mode: (draft, value) => void (draft.cacheMode = parseCacheMode(value)),
  uid: (draft, value) => void (draft.uid = parseId(value)),
  gid: (draft, value) => void (draft.gid = parseId(value)),
  log: (draft, value) => void (draft.log = value),
  transport: (draft, value) => void (draft.transport = parseTransport(value)),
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
  if (draft.isRemount && kernelPrefixes.some((prefix) => option.startsWith(prefix))) return true;
  return idleWords.has(option) || idlePrefixes.some((prefix) => option.startsWith(prefix));
}

function refusalOf(option: string): string {
  const [word] = splitOnce(option, "=");
  const reason = Object.hasOwn(refusals, word) ? refusals[word] : undefined;
  if (reason !== undefined) return `mount option "${option}" is refused: ${reason}`;
  return `unknown mount option "${option}"; docs/operating/cli.md lists those that there are`;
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
      if (withValue[1] === "o") words.options.push(...value.split(",").filter((option) => option !== ""));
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

export function parseHelperArguments(args: readonly string[]): HelperRequest {
  const { operands, options, isFake, isSloppy } = readWords(args);
  const [source, mountpoint, ...more] = operands;
  if (source === undefined || mountpoint === undefined || more.length > 0) {
    throw new UsageError("expected HOST:PORT and MOUNTPOINT, as in: mount -t fuse.cfs 127.0.0.1:9400 /mnt/cfs");
  }
  const draft: Draft = {
    isRemount: false, readOnly: false, allowOther: null, dev: true, suid: true, cacheMode: "writethrough",
    directWrites: true, uid: null, gid: null, log: null, logLevel: "info", flags: new FlagWords(),
  }; // prettier-ignore
  draft.isRemount = options.includes("remount");
  for (const option of options) {
    if (!applyOption(draft, option) && !isSloppy) throw new UsageError(refusalOf(option));
  }
  const { flags, ...rest } = draft;
  return { ...rest, flagWords: flags.words, server: parseServers(source), mountpoint, isFake };
}
