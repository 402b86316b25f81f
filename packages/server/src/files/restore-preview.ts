/** What a person learns before a restore. It counts only the begin of a large tree. */
import type { RestorePlanReply } from "@cfs/api";
import type { InodeNumber } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { isKeptTop, isUnlisted } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import { PairBook } from "../sites/pair-book.ts";
import type { PairPorts } from "../sites/pair-book.ts";
import { trashPage } from "./deleted-entries.ts";
import { isWithin, spelled } from "./reach.ts";
import { commandOf } from "./restore-plan.ts";
import type { Plan } from "./restore-plan.ts";

type Counted = Pick<Inode, "ino" | "kind" | "sizeBytes">;

const entriesMax = 2_000;
const directoriesMax = 50;

/** Without a cut, those in the trash. */
async function firstEntries(
  engine: Ports<"views" | "trash">,
  cut: number | undefined,
  parent: InodeNumber,
): Promise<{ entries: Counted[]; isEnd: boolean }> {
  if (cut !== undefined) {
    const page = await engine.views.list(cut, parent, 0, entriesMax / 2);
    const inodes = await Promise.all(page.entries.map(({ ino }) => engine.views.inode(cut, ino)));
    const entries = inodes.filter((inode) => inode !== null);
    return { entries, isEnd: page.isEnd && !entries.some(isUnlisted) };
  }
  let page = await trashPage(engine, { parent });
  const entries = [...page.entries];
  while (page.next !== null && entries.length < entriesMax / 2) {
    page = await trashPage(engine, { parent, after: page.next });
    entries.push(...page.entries);
  }
  return { entries, isEnd: page.next === null };
}

async function count(
  engine: Ports<"views" | "trash">,
  { from, snapshot, entry }: Plan,
): Promise<Pick<RestorePlanReply, "entryCount" | "sizeBytes" | "isCounted">> {
  if (snapshot === null && entry === null) return { entryCount: 0, sizeBytes: 0, isCounted: false };
  const found: Counted[] = [from];
  let isCounted = true;
  let directoryCount = 0;
  for (const { ino, kind } of found) {
    if (kind !== "directory") continue;
    const page = ++directoryCount > directoriesMax || found.length > entriesMax ? null : await firstEntries(engine, snapshot?.cut, ino);
    found.push(...(page?.entries ?? []));
    isCounted &&= page?.isEnd === true;
  }
  const sizeBytes = found.reduce((sum, one) => sum + (one.kind === "file" ? one.sizeBytes : 0), 0);
  return { entryCount: found.length, sizeBytes: Math.min(sizeBytes, Number.MAX_SAFE_INTEGER), isCounted };
}

function pairsAt(engine: PairPorts, { present, target }: Plan): PairBook["all"] {
  return new PairBook(engine).all.filter(
    ({ root, path }) => present.line.some(({ ino }) => ino === root) || isWithin(path, target && spelled(target)),
  );
}

export function copyNotes(engine: PairPorts, plan: Plan): string[] {
  const copies = pairsAt(engine, plan).filter(({ role }) => role === "copy");
  return copies.map(({ path }) => `${path} is a one-way copy of another site, which undoes the restore there`);
}

export async function previewOf(engine: PairPorts, plan: Plan): Promise<RestorePlanReply> {
  const { request, target, present, effect, timeMs } = plan;
  const notes = copyNotes(engine, plan);
  if (pairsAt(engine, plan).some(({ role }) => role !== "copy")) notes.unshift("the restore also reaches the other site");
  if (present.line.some(isKeptTop)) notes.push("a retention default locks the restored files, and locked files stay as they are");
  return {
    ...(await count(engine, plan)),
    path: request.path,
    target: spelled(target),
    effect,
    timeMs,
    notes,
    command: commandOf(request),
  };
}
