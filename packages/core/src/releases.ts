/** The names of releases, such as 0.3.0, as other processes report them. */
import type { ByteReader } from "./codec.ts";
import { CfsError } from "./errors.ts";

/** The name reaches tables and messages, so it can hold no control character. */
export function readRelease(reader: ByteReader): string {
  const release = reader.latin1();
  if (!/^[\w.+-]{1,64}$/.test(release)) throw new CfsError("CORRUPT", "the name of a release has 1 to 64 letters, digits, dots and dashes");
  return release;
}

/** Negative if `one` is older. A preview, such as 0.3.0-rc.1, is older than its release. */
export function compareReleases(one: string, other: string): number {
  const numbersOf = (release: string): string => release.replace(/[-+].*/, "");
  const compare = (left: string, right: string): number => left.localeCompare(right, "en", { numeric: true });
  return compare(numbersOf(one), numbersOf(other)) || Number(other.includes("-")) - Number(one.includes("-")) || compare(one, other);
}

export interface ServerRelease {
  readonly number: number;
  /** Empty or absent while it is not known. */
  readonly version?: string | undefined;
}

const namedServersMax = 8;

/** The different releases among those that are known, the oldest first. */
export function releasesOf(parts: readonly Pick<ServerRelease, "version">[]): string[] {
  return [...new Set(parts.map(({ version = "" }) => version))].filter((version) => version !== "").toSorted(compareReleases);
}

/** Such as "server 3 runs cfs 0.1.0, and servers 1, 2 run cfs 0.3.0". */
export function serverReleasesText(servers: readonly ServerRelease[]): string {
  const phrases = [...releasesOf(servers), ""].flatMap((release) => {
    const numbers = servers.filter(({ version = "" }) => version === release).map(({ number }) => number);
    if (numbers.length === 0) return [];
    const more = numbers.length > namedServersMax ? ` and ${numbers.length - namedServersMax} more` : "";
    const who = `server${numbers.length === 1 ? "" : "s"} ${numbers.slice(0, namedServersMax).join(", ")}${more}`;
    return release === "" ? `the release of ${who} is not known` : `${who} ${numbers.length === 1 ? "runs" : "run"} cfs ${release}`;
  });
  return phrases.join(", and ");
}
