/** Sets and removes the schedules of snapshots. */
import type { ScheduleInfo } from "@cfs/api";
import { counted } from "@cfs/core/format";
import { parseDuration, parseKeep, parseKeepDaily, settingNamed } from "@cfs/core/typed-changes";
import type { JSX } from "preact";
import { call } from "../api.ts";
import { useMe } from "../me.ts";
import { ActionForm, Field } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { duration, shown } from "../text.ts";
import { directoryHint, useTyped } from "./fields.tsx";
import { isAccepted, Preview, usePreview } from "./preview.tsx";
import { lossesOf } from "./setting-changes.ts";
import { Losses } from "./settings.tsx";
import { absolutePath, commandLine, flagWords, literalPath, reading } from "./typed.ts";

function SetForm({ old }: { readonly old?: ScheduleInfo }): JSX.Element {
  const home = useMe()?.tenant?.path ?? "";
  const path = useTyped(old?.path ?? home, literalPath);
  const every = useTyped(settingNamed("snapshots.every").type.format(old?.everyMs ?? 3_600_000), parseDuration);
  const keep = useTyped(String(old?.keepCount ?? 24), parseKeep);
  const daily = useTyped(String(old?.keepDailyCount ?? 0), parseKeepDaily, 0);
  const isComplete = [path, every, keep, daily].every(({ value }) => value !== undefined);
  const request = { path: path.value ?? "PATH", everyMs: every.value ?? 0, keepCount: keep.value ?? 0, keepDailyCount: daily.value ?? 0 };
  const set = [`snapshots.every=${every.text}`, `snapshots.keep=${keep.value}`, `snapshots.keep-daily=${daily.value}`];
  const plan = usePreview("policyPlan", isComplete ? { wishes: [{ path: absolutePath(path.text), set, unset: [] }] } : undefined);
  const losses = lossesOf(plan.data?.flatMap(({ steps }) => steps) ?? []);
  const days = request.keepDailyCount > 0 ? ` The first one of each day stays for ${counted(request.keepDailyCount, "day")}.` : "";
  const effect = (): JSX.Element => (
    <>
      <p>
        The servers make a snapshot every {duration(request.everyMs)}, and keep the newest {request.keepCount}. That reaches back{" "}
        {duration(request.everyMs * request.keepCount)}.{days}
      </p>
      <Losses losses={losses} />
    </>
  );
  const run = async (): Promise<string> => `The schedule of ${shown((await call("scheduleSet", request)).schedule.path)} is set.`;
  const flags = flagWords({ every: every.text, keep: keep.text, "keep-daily": daily.value === 0 ? "" : daily.text });
  // Without a plan, nobody knows what it deletes.
  const mayDelete = losses.length > 0 || (plan.isError && isAccepted(plan));
  return (
    <ActionForm
      effect={<Preview answer={plan}>{effect}</Preview>}
      command={commandLine("admin snapshot schedule", request.path, ...flags)}
      destroys={mayDelete ? path.text : undefined}
      isReady={isAccepted(plan)}
      submit="Save"
      run={run}
    >
      {(old === undefined || path.value === undefined) && <Field label="Directory" hint={directoryHint} {...path.props} />}
      <Field label="Every" hint="From 1m to 366d, or hourly, daily, weekly or monthly" {...every.props} />
      <div class="fields">
        <Field label="Keep" hint="So many of the newest stay" {...keep.props} />
        <Field label="Keep daily" hint="One of each of so many days stays too" {...daily.props} />
      </div>
    </ActionForm>
  );
}

export function ScheduleAddAction(): JSX.Element {
  return (
    <Action call="scheduleSet" label="Add a schedule" title="Add a schedule">
      <SetForm />
    </Action>
  );
}

export function ScheduleActions({ schedule }: { readonly schedule: ScheduleInfo }): JSX.Element {
  const { path, snapshotCount } = schedule;
  const literal = reading(() => literalPath(path)).value ?? path;
  const remove = async (): Promise<string> => {
    await call("scheduleRemove", { path: literal });
    return "The schedule is removed.";
  };
  return (
    <>
      <Action call="scheduleSet" label="Change" title={`Change the schedule of ${shown(path)}`}>
        <SetForm old={schedule} />
      </Action>
      <Action call="scheduleRemove" label="Remove" title={`Remove the schedule of ${shown(path)}`}>
        <ActionForm
          effect={`The directory gets no more snapshots. Its ${counted(snapshotCount, "scheduled snapshot stays", "scheduled snapshots stay")}.`}
          command={commandLine("admin snapshot schedule", literal, "--remove")}
          submit="Remove"
          run={remove}
        />
      </Action>
    </>
  );
}
