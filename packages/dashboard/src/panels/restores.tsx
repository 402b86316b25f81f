/** The restores that the servers run or have run. Without any, there is no panel. */
import type { RestoreJob } from "@cfs/api";
import { firstUndoSnapshot } from "@cfs/api/restore-runs";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { RestoreAction, RestoreStopAction } from "../actions/restore.tsx";
import { Badge } from "../parts/badge.tsx";
import { placeLink } from "../parts/file-place.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { RestoreStatus, useRestores } from "../parts/restore-status.tsx";
import { moment, shown } from "../text.ts";

/** For so long an incomplete restore stays in view. */
const remindMs = 7 * 86_400_000;
const tones = { running: "note", done: "ok", incomplete: "warning", repeated: "plain" } as const;

function Job({ job, firstUndo }: { readonly job: RestoreJob; readonly firstUndo: string }): JSX.Element {
  const { state, target, request, undoSnapshot, startedMs } = job;
  const action = (label: string, what: Partial<RestoreJob["request"]>, verb = label): JSX.Element => (
    <RestoreAction label={label} title={`${verb} the restore of ${shown(target)}`} request={what} path={target} isFixed />
  );
  const undo = (snapshot: string, label: string, verb = `${label} of`): JSX.Element | false =>
    state !== "running" && snapshot !== "" && action(label, { snapshot, path: target }, verb);
  return (
    <li>
      <div class="restore-status">
        <p>
          <Badge tone={tones[state]}>{state}</Badge> <a href={placeLink({ path: target })}>{shown(target)}</a>{" "}
          <small>
            from {request.snapshot || "the trash"}, {moment(startedMs)}
          </small>
        </p>
        <RestoreStatus job={job} />
      </div>
      <div class="buttons">
        {state === "running" && <RestoreStopAction job={job} />}
        {state === "incomplete" && action("Finish", request)}
        {firstUndo === undoSnapshot ? (
          undo(undoSnapshot, "Undo", "Undo")
        ) : (
          <>
            {undo(firstUndo, "Undo all runs")}
            {undo(undoSnapshot, "Undo this run")}
          </>
        )}
      </div>
    </li>
  );
}

export function RestoresPanel(): JSX.Element | null {
  const answer = useRestores();
  const [showsAll, setShowsAll] = useState(false);
  const jobs = answer.data?.jobs ?? [];
  if (jobs.length === 0) return null;
  const first = jobs.filter(
    ({ state, endedMs }, at) => at === 0 || state === "running" || (state === "incomplete" && Date.now() - endedMs < remindMs),
  );
  const toggle = (
    <button type="button" class="action" onClick={() => setShowsAll(!showsAll)}>
      {showsAll ? "Show fewer" : `Show all ${jobs.length}`}
    </button>
  );
  return (
    <LoadedPanel title="Restores" aside={first.length < jobs.length && toggle} answer={answer}>
      {() => (
        <ul class="restores">
          {(showsAll ? jobs : first).map((job) => (
            <Job key={job.id} job={job} firstUndo={firstUndoSnapshot(job, jobs)} />
          ))}
        </ul>
      )}
    </LoadedPanel>
  );
}
