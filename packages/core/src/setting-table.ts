/**
 * The settings of directories (docs/adr/0070-one-table-of-settings.md). Commands, help, files and
 * checks all come from this table. A policy is a group of settings that is stored as one record.
 */
import { bytes, choice, count, milliseconds, onOrOff, seconds } from "./setting-types.ts";
import type { SettingType } from "./setting-types.ts";
import { placementType, redundancyType } from "./storage-settings.ts";
import type { Placement, Redundancy } from "./storage-settings.ts";
import { parsePeriod } from "./typed-durations.ts";

export type PolicyName = "quota" | "reduction" | "storage" | "trash" | "retention" | "cache" | "schedule";

/** The type of a setting in the table names its unit. */
export interface SettingValues {
  "quota.bytes": number;
  "quota.inodes": number;
  "quota.soft-bytes": number;
  "quota.soft-inodes": number;
  "quota.grace": number;
  dedupe: boolean;
  compress: "lz4" | "zstd";
  "compress.after": number;
  redundancy: Redundancy;
  "redundancy.after": number;
  placement: Placement;
  trash: number;
  retention: number;
  "retention.after": number;
  "cache.ttl": number;
  "cache.size": number;
  "snapshots.every": number;
  "snapshots.keep": number;
  "snapshots.keep-daily": number;
}

export type SettingName = keyof SettingValues;

export interface Setting<Value> {
  readonly type: SettingType<Value>;
  readonly help: string;
  /** A record gets it if nobody gives one. Such a setting alone makes no record. */
  readonly fallback?: Value;
  /** The value with which it does nothing, and so contradicts nothing. */
  readonly off?: Value;
  /** Each record of its policy has it. */
  readonly isNeeded?: true;
  /** 0 and "none" remove it. */
  readonly isLimit?: true;
  /** It is less than this setting of the same record. */
  readonly below?: SettingName;
  /** A file of settings never does this to it, and never removes it. */
  readonly applyNever?: "shortens" | "lengthens";
  /** What a lower value deletes. */
  readonly loss?: string;
}

export interface Policy {
  /** It follows "a". */
  readonly title: string;
  /** Which of the directories at and above a place count there, for each setting. */
  readonly inheritance: "nearest" | "all";
  /** What a rename into its tree or out of it does. */
  readonly rename: string;
  /** When its directory is deleted, it waits for a new one with that path. */
  readonly isPassedOn?: true;
  /** The settings that have no effect in its tree, each with the reason. */
  readonly excludes?: { readonly [Name in SettingName]?: string };
  readonly settings: { readonly [Name in SettingName]?: Setting<SettingValues[Name]> };
}

export const policyTable: Readonly<Record<PolicyName, Policy>> = {
  quota: {
    title: "quota",
    inheritance: "all",
    rename: "fails with EXDEV, so mv copies",
    settings: {
      "quota.bytes": { type: bytes("1"), isLimit: true, help: "the hard limit of bytes" },
      "quota.inodes": { type: count("1"), isLimit: true, help: "the hard limit of files and directories" },
      "quota.soft-bytes": { type: bytes("1"), isLimit: true, below: "quota.bytes", help: "may be exceeded for the grace period" },
      "quota.soft-inodes": { type: count("1"), isLimit: true, below: "quota.inodes", help: "the same for inodes" },
      "quota.grace": { type: seconds("0", "3650d"), fallback: 7 * 86_400, help: "the grace period" },
    },
  },
  reduction: {
    title: "reduction",
    inheritance: "nearest",
    rename: "works; the file stays in its shard",
    settings: {
      dedupe: { type: onOrOff, off: false, help: "store equal chunks once" },
      compress: { type: choice(["lz4", "zstd"]), off: "lz4", help: "zstd recompresses old data" },
      "compress.after": { type: seconds("0", "3650d"), help: "the age at which data gets zstd; 1d without it" },
    },
  },
  storage: {
    title: "storage setting",
    inheritance: "nearest",
    rename: "works; the data follows in the background",
    settings: {
      redundancy: { type: redundancyType, help: "the code of data that has rested" },
      "redundancy.after": { type: seconds("1s", "3650d"), help: "how long data rests first; without it 1h for auto, else 10s" },
      placement: { type: placementType, help: "the class of drives for new data, and optionally one for unused files" },
    },
  },
  trash: {
    title: "trash",
    inheritance: "nearest",
    rename: "works; the place of the delete counts",
    isPassedOn: true,
    settings: {
      trash: {
        type: milliseconds("1s", "3650d"),
        help: "keep deleted files for so long",
        loss: "files deleted from now on are purged sooner",
      },
    },
  },
  retention: {
    title: "retention default",
    inheritance: "nearest",
    rename: "locks what comes in; a locked file cannot be renamed",
    settings: {
      retention: {
        type: seconds("1s", "100y", parsePeriod),
        applyNever: "shortens",
        help: "lock new files for so long; no lock can be undone",
      },
      "retention.after": {
        type: seconds("1s", "30d"),
        fallback: 600,
        applyNever: "lengthens",
        help: "how long a file must be unchanged first",
      },
    },
  },
  cache: {
    title: "cache",
    inheritance: "nearest",
    rename: "fails with EXDEV, so mv copies",
    excludes: {
      retention: "the files of a cache cannot be locked",
      trash: "the files of a cache go to no trash",
      dedupe: "dedupe leaves out caches",
      compress: "zstd leaves out caches",
      "snapshots.every": "the files of a cache are in no snapshot",
    },
    settings: {
      "cache.ttl": {
        type: seconds("1s", "3650d"),
        isLimit: true,
        help: "delete a file so long after its last change",
        loss: "older files will be deleted",
      },
      // A smaller size is a number that lacks its unit.
      "cache.size": {
        type: bytes("1M"),
        isLimit: true,
        help: "above this, delete the files that were not used for longest",
        loss: "files will be deleted until the rest fits, the least recently used first",
      },
    },
  },
  schedule: {
    title: "schedule",
    inheritance: "all",
    rename: "works; earlier snapshots stay as they are",
    isPassedOn: true,
    settings: {
      "snapshots.every": { type: milliseconds("1m", "366d"), isNeeded: true, help: "make a snapshot so often" },
      "snapshots.keep": {
        type: count("1", "1999"),
        isNeeded: true,
        help: "so many of the newest stay, and the others are deleted",
        loss: "older scheduled snapshots will be deleted",
      },
      "snapshots.keep-daily": {
        type: count("0", "1999"),
        fallback: 0,
        help: "the first one of each of so many days stays too",
        loss: "older daily snapshots will be deleted",
      },
    },
  },
};
