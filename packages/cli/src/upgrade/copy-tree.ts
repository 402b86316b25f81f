/** Copies the old mount to the new one with rsync, which skips the files that are there already. */
import { spawnSync } from "node:child_process";
import { CfsError } from "@cfs/core";
import type { Ui } from "../output/output.ts";
import { Progress } from "../output/progress.ts";
import type { Workplace } from "./workplace.ts";

const copyFlags = [
  "--archive",
  "--hard-links",
  "--acls",
  // Twice, or it leaves out the attributes that rsync itself has stored in a backup.
  "--xattrs",
  "--xattrs",
  "--atimes",
  "--sparse",
  "--numeric-ids",
  // Times that differ only in nanoseconds count as different.
  "--modify-window=-1",
  // A kill leaves no temporary file, which somebody would have to delete.
  "--inplace",
  "--no-human-readable",
];
const statisticsLengthMax = 1 << 16;

export function mustHaveRsync(): void {
  if (spawnSync("rsync", [...copyFlags, "--version"], { stdio: "ignore", timeout: 60_000 }).status === 0) return;
  throw new CfsError("NOT_FOUND", "the upgrade needs rsync 3.2 or later to copy the files", {
    details: { next: "install it: apt install rsync, or dnf install rsync" },
  });
}

async function rsync(workplace: Workplace, flags: readonly string[], onOutput: (text: string) => void): Promise<void> {
  const words = ["rsync", ...copyFlags, ...flags, `${workplace.mountpoint("old")}/`, `${workplace.mountpoint("new")}/`];
  const failure = await workplace.unlessFailed(workplace.launch({ name: "rsync", words, env: { LC_ALL: "C" }, onOutput }).ended);
  if (failure === null) return;
  throw new CfsError(failure.includes("No space left") ? "NO_SPACE" : "IO", `rsync has not copied everything: ${failure}`, {
    details: { next: "remove the cause, then give the same command again; it resumes" },
  });
}

export interface Copied {
  /** The sizes of all files and symbolic links, once for each name. */
  readonly sizeBytes: number;
  /** What this run had to copy, with holes. */
  readonly copiedBytes: number;
}

async function measure(workplace: Workplace): Promise<Copied> {
  let text = "";
  await rsync(workplace, ["--dry-run", "--stats"], (more) => (text = (text + more).slice(-statisticsLengthMax)));
  const figure = (name: string): number => Number(new RegExp(`^${name}: (\\d+)`, "m").exec(text)?.[1] ?? 0);
  return { sizeBytes: figure("Total file size"), copiedBytes: figure("Total transferred file size") };
}

/** `checksContent` also finds files with the right size and time, and the wrong content. */
export async function copyTree(workplace: Workplace, checksContent: boolean, ui: Ui): Promise<Copied> {
  const { sizeBytes, copiedBytes: total } = await measure(workplace);
  using progress = new Progress(ui, { label: "copying", unit: "bytes", total });
  let copiedBytes = 0;
  let rest = "";
  await rsync(workplace, ["--info=progress2", ...(checksContent ? ["--checksum"] : [])], (text) => {
    const lines = (rest + text).split(/[\r\n]/);
    rest = lines.pop() ?? "";
    for (const line of lines) copiedBytes = Math.max(copiedBytes, Number(/^ *(\d+) +\d+%/.exec(line)?.[1] ?? 0));
    progress.update(copiedBytes, Math.max(total, copiedBytes));
  });
  return { sizeBytes, copiedBytes };
}
