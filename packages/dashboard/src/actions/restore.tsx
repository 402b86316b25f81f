/** Brings a file or a directory back, from the trash or from a snapshot. */
import type { RestoreJob, RestoreJobReply, RestorePlanReply, RestoreRequest } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { post, useCall } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { Choice } from "../parts/choice.tsx";
import { lastName, pathIn } from "../parts/file-place.tsx";
import { Failure, Loaded } from "../parts/panel.tsx";
import { RestoreStatus, useRestores } from "../parts/restore-status.tsx";
import { moment, sentence, shown } from "../text.ts";

interface FormProps {
  readonly request: Partial<RestoreRequest>;
  /** Where it was. */
  readonly path: string;
  /** The request decides the place. */
  readonly isFixed?: boolean;
}

const typingMs = 250;
const startTimeoutMs = 60_000;
const places = [
  [false, "In its old place"],
  [true, "Under a new name"],
] as const;

function Effect({ plan, snapshot }: { readonly plan: RestorePlanReply; readonly snapshot: string }): JSX.Element {
  const { effect, timeMs, entryCount, sizeBytes, isCounted, notes } = plan;
  const target = <strong>{shown(plan.target)}</strong>;
  const when = snapshot === "" ? `when it was deleted on ${moment(timeMs)}` : `on ${moment(timeMs)}`;
  const size = `${isCounted ? "" : "more than "}${counted(entryCount, "entry", "entries")} with ${formatBytes(sizeBytes)}`;
  return (
    <>
      {effect === "create" && (
        <p>
          {target} comes back as it was {when}. Nothing is replaced.
        </p>
      )}
      {effect === "fill" && (
        <p>
          {target} gets back {snapshot === "" ? "what was last deleted together in it. Nothing is replaced." : "the rest of the snapshot."}
        </p>
      )}
      {effect === "replace" && (
        <p>
          {target} becomes what it was {when}. Newer changes go away, so stop the programs that use it. A new snapshot keeps them, and you
          can undo this.
        </p>
      )}
      {entryCount > 0 && (
        <p>
          The {snapshot === "" ? "trash" : "snapshot"} has {size} of it. {notes.map(sentence).join(" ")}
        </p>
      )}
    </>
  );
}

function Started({ first }: { readonly first: RestoreJob }): JSX.Element {
  return (
    <Loaded answer={useRestores()}>
      {({ jobs }) => {
        const job = jobs.find(({ id }) => id === first.id) ?? first;
        return (
          <>
            {job.state === "done" && <strong>{shown(job.target)} is restored.</strong>}
            <RestoreStatus job={job} />
            {job.state === "running" && <small>You can close this. The servers go on, and the panel Restores shows the result.</small>}
            {job.state === "incomplete" && <small>Remove the cause, and then choose Finish in the panel Restores.</small>}
          </>
        );
      }}
    </Loaded>
  );
}

function RestoreForm({ request: given, path, isFixed = false }: FormProps): JSX.Element {
  const isTop = path === (useMe()?.tenant?.path ?? "/");
  const directory = isTop ? path : path.slice(0, path.lastIndexOf("/")) || "/";
  const [isRenamed, setIsRenamed] = useState(false);
  const [typed, setTyped] = useState(isTop ? "restored" : `${lastName(path)}-restored`);
  const [name, setName] = useState(typed);
  useEffect(() => {
    const timer = setTimeout(() => setName(typed), typingMs);
    return () => clearTimeout(timer);
  }, [typed]);
  const request = isRenamed ? { ...given, to: pathIn(directory, name) } : given;
  const { data: plan, error, isPlaceholderData, isFetchedAfterMount } = useCall("restorePlan", request, { everyMs: 10_000 });
  const snapshot = given.snapshot ?? "";
  const isKnown = plan !== undefined && error === null;
  return (
    <ActionForm
      effect={
        error === null ? (
          plan === undefined ? (
            "Looking at the files…"
          ) : (
            <Effect plan={plan} snapshot={snapshot} />
          )
        ) : (
          <Failure error={error} />
        )
      }
      command={isKnown ? plan.command : `cfs admin ${snapshot === "" ? "trash" : "snapshot"} restore --help`}
      destroys={isKnown && plan.effect === "replace" ? lastName(plan.target) || "/" : undefined}
      isReady={isKnown && isFetchedAfterMount && !isPlaceholderData && name === typed}
      submit="Restore"
      run={async () => <Started first={(await post<RestoreJobReply>("restoreStart", request, { timeoutMs: startTimeoutMs })).job} />}
    >
      {!isFixed && <Choice label="Where" options={places} value={isRenamed} onChoose={setIsRenamed} />}
      {isRenamed && <Field label="New name" hint={`In ${shown(directory)}`} value={typed} onInput={setTyped} />}
    </ActionForm>
  );
}

export function RestoreAction({
  label = "Restore",
  title,
  ...form
}: FormProps & { readonly label?: string; readonly title?: string }): JSX.Element {
  return (
    <Action call="restoreStart" label={label} title={title ?? `Restore ${shown(form.path)} from ${form.request.snapshot || "the trash"}`}>
      <RestoreForm {...form} />
    </Action>
  );
}

export function RestoreStopAction({ job: { id, target } }: { readonly job: RestoreJob }): JSX.Element {
  return (
    <Action call="restoreStop" label="Stop" title={`Stop the restore of ${shown(target)}`}>
      <ActionForm
        effect={`${shown(target)} stays partly restored. You can finish the restore later.`}
        command={`cfs admin restore stop ${id}`}
        submit="Stop"
        run={async () => <RestoreStatus job={(await post<RestoreJobReply>("restoreStop", { id })).job} />}
      />
    </Action>
  );
}
