/** The values of `cfs admin plan`. They keep the invariant of typed-values.ts in core. */
import { parseDriveClass, redundancyType } from "@cfs/core";
import type { Redundancy } from "@cfs/core";
import type { DriveGroup } from "@cfs/server";
import { countBetween, parseRate, parseSize, UsageError, within } from "./parse.ts";

const charsMax = 1_000;
const groupsMax = 8;
const drivesMax = 128;
/** A comma in the number of a size, as in 3,84T, is a decimal mark. */
const separator = /[;+]|(?<!(?:^|[,;+]) ?(?:\d+ ?[x×*] ?)?\d+),/i;

/** The common classes from which the name differs by one slip. `ssd2` is a class of its own. */
export function classesNear(name: string): string[] {
  const common = ["ssd", "hdd", "nvme"];
  if (common.includes(name) || /[^a-z]/.test(name)) return [];
  const variantsOf = (word: string): string[] => [word, ...Array.from(word, (_, at) => word.slice(0, at) + word.slice(at + 1))];
  const hasOtherLetter = (word: string): boolean => Array.from(name).some((letter) => !word.includes(letter));
  return common
    .filter((word) => !hasOtherLetter(word) || name.slice(1) === word.slice(1))
    .filter((word) => variantsOf(word).some((one) => variantsOf(name).includes(one)));
}

function parsePlannedClass(text: string): string {
  const name = parseDriveClass(text);
  const meant = classesNear(name);
  if (meant.length === 0) return name;
  throw new UsageError(`"${name}" looks like a slip for ${meant.join(" or ")}; a class of your own needs a name that differs more`);
}

function parseGroup(text: string): DriveGroup {
  const [, count = "1", size, name = "hdd"] = /^(?:(\d+) ?[x×*] ?)?(\d[\d.,]* ?[kmgtp]i?b?)(?:(?: ?: ?| )(.+))?$/i.exec(text) ?? [];
  if (size === undefined) throw new UsageError(`${JSON.stringify(text)} names no drives; expected COUNTxSIZE:CLASS, such as 10x20TB:hdd`);
  return { count: countBetween(1, drivesMax)(count), sizeBytes: within(parseSize, "1GB", "1P")(size), driveClass: parsePlannedClass(name) };
}

/** Such as 2x4T:ssd,10x20T:hdd. `earlier` has those of the flags before. */
export function parseDriveGroups(text: string, earlier: readonly DriveGroup[] = []): DriveGroup[] {
  if (text.length > charsMax) throw new UsageError(`the list of drives has more than ${charsMax} characters`);
  const words = text.normalize("NFKC").replaceAll(/\s+/g, " ").split(separator);
  const groups = [...earlier, ...words.map((word) => parseGroup(word.trim()))];
  if (groups.length > groupsMax) throw new UsageError(`these are ${groups.length} kinds of drives; name up to ${groupsMax}`);
  const total = groups.reduce((sum, { count }) => sum + count, 0);
  if (total > drivesMax) throw new UsageError(`these are ${total} drives; name those of one host, up to ${drivesMax}`);
  return groups;
}

export function parseRedundancy(text: string): Redundancy {
  const redundancy = redundancyType.parse(text);
  if (!redundancyType.has(redundancy)) throw new UsageError(`"${text}" is out of range; say ${redundancyType.range}`);
  return redundancy;
}

/** Networks are sold in bits, so 25G is 25 Gbit/s. Returns bytes per second. */
export const parseNetwork: (text: string) => number = within(
  (text) => {
    const [, bits] = /^([\d.,]+ ?[mgtMGT])(?:[bB]its?(?:\/s)?|b(?:\/s|ps)?|[bB][eE])?$/.exec(text.trim()) ?? [];
    return bits === undefined ? parseRate(text) : parseSize(`${bits}B`) / 8;
  },
  "10Mbit",
  "10Tbit",
);
