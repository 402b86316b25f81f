/**
 * The first screen of `cfs admin status`: the verdict, and one line for each thing that people ask.
 *
 * Invariant: for a healthy cluster of any size it fits into 24 lines of 80 columns.
 */
import { estimateText, fullnessOf, fullText, problemsOf, shownLevel, usedText, verdictOf } from "@cfs/api";
import type { Reason, StatusReply, Verdict } from "@cfs/api";
import { counted, formatBytes, formatCount, hostCountOf, releasesOf } from "@cfs/core";
import { printDarkPaths } from "../admin/dark-paths.ts";
import { hostsText } from "../admin/hosts.ts";
import { detailsOf, driveWord, layoutText, reductionRows, scrubRows, styleByLevel, uptimeText } from "../admin/server-status.ts";
import type { Ui } from "../output/output.ts";
import { lagText } from "../tier/tier-status.ts";
import { notesOf, printProblems, sentenceOf } from "./problem-lines.ts";

const perKindMax = 3;
const notesMax = 3;
const noteCharsMax = 158;

function printNotes(notes: readonly Reason[], ui: Ui): void {
  // Each kind gets its line before one gets a second.
  const firsts = [...Map.groupBy(notes, ({ code }) => code).values()].flatMap((kind) => kind.slice(0, 1));
  const shown = [...new Set([...firsts, ...notes])].slice(0, notesMax);
  for (const note of shown) {
    const line = sentenceOf(note).length <= noteCharsMax ? sentenceOf(note) : note.text;
    ui.print(`  ${line.length <= noteCharsMax ? line : `${line.slice(0, noteCharsMax - 1)}…`}`);
  }
  if (notes.length > shown.length) ui.print(`  and ${counted(notes.length - shown.length, "more note")}`);
}

export function printVerdict(address: string, verdict: Verdict, ui: Ui): void {
  const level = shownLevel(verdict);
  const problems = problemsOf(verdict.reasons);
  ui.print(`server ${address}  ${ui.paint(styleByLevel[level], level)}`);
  printProblems(problems, ui, perKindMax);
  printNotes(notesOf(problems), ui);
}

/** Such as "5 ok, 1 failed". */
function tally(words: readonly string[]): string {
  return [...Map.groupBy(words, (word) => word)].map(([word, all]) => `${formatCount(all.length)} ${word}`).join(", ");
}

function rowsOf(status: StatusReply, { mayFail }: Verdict): (readonly [string, string] | false)[] {
  const { nodes, inodes, sessions, tier, snapshots, trash } = detailsOf(status);
  const { waits, trend, gatewayCount = 0 } = status;
  const gateways = gatewayCount > 0 ? `, and ${counted(gatewayCount, "gateway")}` : "";
  const drives = tally(status.drives.map(({ state }) => driveWord(state)));
  const layout = layoutText(detailsOf(status));
  const away = sessions.length - status.connections;
  const waiting = waits.length === 0 ? "" : `; ${counted(waits.length, "request")} held up by others, see: cfs admin client list`;
  const held = [
    ...(snapshots?.count ? [`${estimateText(snapshots.heldBytes)} by ${counted(snapshots.count, "snapshot")}`] : []),
    ...(trash?.entryCount ? [`at most ${formatBytes(trash.heldBytes)} by the trash`] : []),
  ];
  const servers = nodes.length === 0 ? "1 up" : tally(nodes.map(({ state }) => (state === "NODE_UP" ? "up" : "down")));
  const releases = releasesOf([status, ...nodes]).join(" and ");
  const ofMounts = releasesOf(sessions).join(" and ");
  return [
    ["cluster", status.clusterId],
    mayFail !== null && ["may fail now", mayFail.text],
    hostCountOf(nodes) < nodes.length && ["hosts", hostsText(nodes)],
    ["servers", `${servers}; cfs ${releases}, ${uptimeText(status)}`],
    ["drives", `${drives}${layout === null ? "" : `; ${layout}`}; ${fullText(fullnessOf(status))}`],
    ["space", `${usedText(status)}; ${counted(inodes, "inode")}`],
    trend !== null && trend.state !== "unknown" && ["trend", trend.text],
    ...reductionRows(detailsOf(status)),
    ...scrubRows(detailsOf(status)),
    held.length > 0 && ["held", held.join(", ")],
    [
      "mounts",
      `${formatCount(status.connections - gatewayCount)} connected${away > 0 ? `, ${formatCount(away)} away` : ""}${gateways}${ofMounts === "" ? "" : `; cfs ${ofMounts}`}${waiting}`,
    ],
    tier !== undefined && ["S3 tier", lagText(tier)],
  ];
}

export function printFirstScreen(address: string, status: StatusReply, ui: Ui): void {
  const verdict = verdictOf(status);
  printVerdict(address, verdict, ui);
  printDarkPaths(detailsOf(status), ui, 10);
  ui.print();
  ui.table(
    ["", ""],
    rowsOf(status, verdict).filter((row) => row !== false),
  );
  ui.print();
  ui.print(ui.paint("dim", "more: cfs admin status --long, cfs admin events, cfs admin space, cfs top"));
}
