/**
 * The lines of `cfs top`. Pure.
 *
 * Invariant: they fit into the given size. A long path loses its beginning, which says the least.
 */
import type { Load, PathLoad, TopReply } from "@cfs/api";
import { counted, formatBytes, formatCount, shownText } from "@cfs/core";
import type { Paint } from "../output/output.ts";

export interface TopView {
  readonly columns: number;
  readonly rows: number;
  readonly paint: Paint;
  readonly userName: (uid: number) => string;
}

interface Row {
  readonly load: Load;
  readonly name: string;
}

const figureChars = 10;
const namesAt = 3 * (figureChars + 1) + 1;

/** Most letters beyond Latin, Greek and Cyrillic take two columns. */
function widthOf(letter: string): number {
  return (letter.codePointAt(0) ?? 0) < 0x1100 || letter === "…" ? 1 : 2;
}

function fitted(text: string, columns: number): string {
  const letters = Array.from(shownText(text));
  let width = letters.reduce((sum, letter) => sum + widthOf(letter), 0);
  if (width <= columns) return letters.join("");
  return `…${letters.filter((letter) => (width -= widthOf(letter)) + widthOf(letter) < columns).join("")}`;
}

function lineOf(figures: readonly string[], name: string, columns: number): string {
  const left = figures.map((text) => text.padStart(figureChars)).join(" ");
  return columns <= namesAt ? left.slice(0, columns) : `${left}  ${fitted(name, columns - namesAt)}`;
}

function figuresOf({ operations, readBytes, writtenBytes }: Load): string[] {
  return [operations > 0 && operations < 1 ? "<1" : formatCount(operations), formatBytes(readBytes), formatBytes(writtenBytes)];
}

function sectionsOf(
  { mounts, users, directories, files, gatewayCount }: TopReply,
  { userName }: TopView,
): (readonly [string, readonly Row[]])[] {
  const ofPath = ({ path, inode, load, uids }: PathLoad): Row => {
    const who = uids.slice(0, 2).map(userName).join(", ") + (uids.length > 2 ? ", …" : "");
    return { load, name: `${path || (inode === 0 ? "(not found)" : `(inode ${inode})`)}  ${who}` };
  };
  return [
    [
      gatewayCount ? "mount or gateway" : "mount",
      mounts.map(({ host, mountpoint, load, isDetailed }) => ({
        load,
        name: `${host}:${mountpoint}${isDetailed ? "" : "  (old release)"}`,
      })),
    ],
    ["user", users.map(({ uid, load }) => ({ load, name: userName(uid) }))],
    ["directory", directories.map(ofPath)],
    ["file", files.map(ofPath)],
  ];
}

/** Short lists leave their lines to the long ones. */
function sharesOf(lengths: readonly number[], lineCount: number): number[] {
  const shares = lengths.map(() => 0);
  for (let [round, left] = [0, lineCount]; left > 0 && lengths.some((length) => length > round); round++)
    for (const [at, length] of lengths.entries()) if (length > round && left-- > 0) shares[at] = round + 1;
  return shares;
}

export function topLines(top: TopReply, view: TopView): string[] {
  const { columns, rows, paint } = view;
  const [operations, read, written] = figuresOf(top.total);
  const { mountCount, gatewayCount = 0 } = top;
  const mounts = counted(mountCount - gatewayCount, "mount") + (gatewayCount > 0 ? ` and ${counted(gatewayCount, "gateway")}` : "");
  const lines = [paint("bold", `${mounts}: ${operations} ops/s, ${read}/s read, ${written}/s written`.slice(0, columns))];
  const sections = sectionsOf(top, view).filter(([, list]) => list.length > 0);
  const shares = sharesOf(
    sections.map(([, list]) => list.length),
    rows - 1 - 2 * sections.length,
  );
  for (const [at, [title, list]] of sections.entries()) {
    lines.push("", paint("dim", lineOf(["ops/s", "read/s", "written/s"], title, columns)));
    lines.push(...list.slice(0, shares[at]).map(({ load, name }) => lineOf(figuresOf(load), name, columns)));
  }
  if (top.total.operations === 0) lines.push("", (mountCount === 0 ? "nothing is mounted" : "all are idle").slice(0, columns));
  return lines.slice(0, rows);
}
