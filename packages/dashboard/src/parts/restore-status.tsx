/** How far one restore has come, or what it has done. */
import type { RestoreJob, RestoreProgress, RestoreResult } from "@cfs/api";
import { counted, formatCount } from "@cfs/core/format";
import { useQueryClient } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { useCall } from "../api.ts";
import type { Answer, ReplyOf } from "../api.ts";
import { duration, rate, sentence, shown } from "../text.ts";
import { Meter } from "./meter.tsx";

const problemsShownMax = 5;
const entries = (count: number): string => counted(count, "entry", "entries");

/** When a restore ends, the other panels ask again at once. */
export function useRestores(): Answer<ReplyOf<"restoreList">> {
  const client = useQueryClient();
  const answer = useCall("restoreList", {}, { everyMs: (reply) => (reply?.jobs.some(({ state }) => state === "running") ? 500 : 5_000) });
  const ended = answer.data?.jobs.flatMap(({ id, state }) => (state === "running" ? [] : id)).join();
  const known = useRef(ended);
  useEffect(() => {
    if (known.current !== undefined && known.current !== ended) client.invalidateQueries().catch(reportError);
    known.current = ended;
  }, [client, ended]);
  return answer;
}

function Running({ phase, doneCount, totalCount, perSecond, leftMs }: RestoreProgress): JSX.Element {
  const figures = [
    doneCount > 0 && (totalCount >= doneCount ? `${formatCount(doneCount)} of ${entries(totalCount)}` : entries(doneCount)),
    perSecond > 0 && `${rate(perSecond)} a second`,
    leftMs > 0 && `about ${duration(Math.max(leftMs, 1_000))} left`,
  ];
  return (
    <div class="restore-status" aria-live="off">
      <Meter part={doneCount} whole={totalCount} />
      <p>{[phase.charAt(0).toUpperCase() + phase.slice(1), ...figures].filter(Boolean).join(" · ")}</p>
    </div>
  );
}

function resultText({ madeCount, changedCount, removedCount, olderCount, takenCount }: RestoreResult): string {
  const parts = [
    madeCount > 0 && `Brought ${entries(madeCount)} back.`,
    changedCount > 0 && `Set ${entries(changedCount)} back.`,
    removedCount > 0 && `Removed ${entries(removedCount)}.`,
    olderCount > 0 && `Left in the trash, deleted earlier: ${entries(olderCount)}.`,
    takenCount > 0 && `Left in the trash, the name exists: ${entries(takenCount)}.`,
  ];
  return parts.filter(Boolean).join(" ") || "Nothing was changed.";
}

export function RestoreStatus({ job }: { readonly job: RestoreJob }): JSX.Element {
  const { progress, result, state, problem, undoSnapshot, notes } = job;
  if (progress !== null) return <Running {...progress} />;
  const problems = [
    ...(result?.problems ?? []).map(({ path, message }) => (path === "." ? message : `${path}: ${message}`)),
    ...(result?.settings ?? []).flatMap((one) => (one.problem === "" ? [] : `${one.path} lacks its ${one.kind}: ${one.problem}`)),
  ];
  return (
    <div class="restore-status">
      {state === "incomplete" && <p class="stale">{sentence(`the restore is not complete: ${problem}`)}</p>}
      {state === "repeated" && <p>It was not complete, and was started again.</p>}
      {result !== null && <p>{resultText(result)}</p>}
      {[...problems.slice(0, problemsShownMax), ...notes].map((text) => (
        <small>{shown(text)}</small>
      ))}
      {undoSnapshot !== "" && <small>The snapshot {undoSnapshot} keeps what was there before.</small>}
    </div>
  );
}
