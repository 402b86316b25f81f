/** Words for people. Sizes and durations are those of the command line, from @cfs/core. */
import { formatCount, formatDuration } from "@cfs/core/format";
import { shownText as shown } from "@cfs/core/shown-text";

/** Every text of users passes it, as on the command line. */
export { shown };

/**
 * The servers' messages begin in lower case, and have no full stop. Paths and hosts keep their
 * case.
 */
export function sentence(text: string): string {
  const capital = text.replace(/^(?!cfs\b)[a-z](?=[a-z]*[ ,])/, (letter) => letter.toUpperCase());
  return text === "" ? "" : shown(capital).replace(/(?<![.?!:])$/, ".");
}

export { percent } from "@cfs/core/format";

/** "1 d", not "1 d 0 h". */
export function duration(ms: number): string {
  return formatDuration(ms / 1000).replace(/ 0+ \w+$/, "");
}

/** 0.5, 12, 1,234. */
export function rate(perSecond: number): string {
  return perSecond < 10 ? String(Number(perSecond.toFixed(1))) : formatCount(perSecond);
}

/** In the time zone of the browser. */
export function moment(ms: number): string {
  return new Date(ms).toLocaleString("en-GB", { dateStyle: "medium", timeStyle: "medium" });
}

export function clockTime(ms: number): string {
  return new Date(ms).toLocaleTimeString("en-GB");
}

export function mountName({ host, mountpoint }: { readonly host: string; readonly mountpoint: string }): string {
  return host === "" ? "(not seen since the server's start)" : shown(`${host}:${mountpoint}`);
}

export function withTenant({ name, tenant }: { readonly name: string; readonly tenant: string }): string {
  return shown(tenant === "" ? name : `${name} (tenant ${tenant})`);
}

const unknownUid = 2 ** 32 - 1;

/** Files have only numbers. `name` is the one that the server's machine has for it. */
export function userName(uid: number, name: string = uid === 0 ? "root" : ""): string {
  if (uid === unknownUid) return "unknown";
  return name === "" ? `uid ${uid}` : `${shown(name)} (${uid})`;
}
