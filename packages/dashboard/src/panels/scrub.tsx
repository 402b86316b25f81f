/** How old the oldest check of the data is, and the scrub that somebody has started. */
import type { ScrubResult, StatusReply } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { ScrubAction } from "../actions/scrub.tsx";
import { detailsOf, useCall, useStatus } from "../api.ts";
import { Meter } from "../parts/meter.tsx";
import { LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { duration, moment, shown } from "../text.ts";

function Scrub({ status }: { readonly status: StatusReply }): JSX.Element {
  const { scrub } = detailsOf(status);
  if (scrub === undefined) return <p class="unknown">The coordinator runs a release that does not scrub by itself.</p>;
  const { ageMs, periodMs, isScrubbed, isOverdue, isRunning } = scrub;
  const plan = periodMs === 0 ? "The automatic scrub is off." : `The servers verify all data once in ${duration(periodMs)}.`;
  return (
    <div class="move">
      <div class="head">
        <strong>Age of the oldest unchecked data</strong>
        <span>{duration(ageMs)}</span>
      </div>
      {periodMs > 0 && <Meter part={Math.min(ageMs, periodMs)} whole={periodMs} tone={isOverdue ? "warning" : "ok"} />}
      <small>
        {plan}
        {isRunning && " The automatic scrub runs now."}
        {!isScrubbed && " Some data waits for its first check."}
        {isOverdue && " The scrub is behind. Next: cfs admin scrub"}
      </small>
    </div>
  );
}

const columns: readonly Column<string>[] = [{ title: "Finding", kind: "name", cell: (text) => shown(text) }];

function Result({ endedMs, findings, omittedCount }: ScrubResult): JSX.Element {
  const count = findings.length + omittedCount;
  const omitted =
    findings.length === 0
      ? "An operator can see them."
      : `${formatCount(omittedCount)} are left out. For all damage that remains: cfs admin scrub`;
  return (
    <>
      <p>
        The scrub of {moment(endedMs)} has {count === 0 ? "found no damage" : counted(count, "finding")}. {omittedCount > 0 && omitted}
      </p>
      {findings.length > 0 && <Table label="Findings of the scrub" columns={columns} rows={findings} rowsAtFirst={5} />}
    </>
  );
}

export function ScrubPanel(): JSX.Element {
  const { isRunning = false, checkedBytes = 0, totalBytes = 0, result } = useCall("scrubShow", {}).data ?? {};
  return (
    <LoadedPanel title="Scrub" aside={<ScrubAction isRunning={isRunning} />} answer={useStatus()}>
      {(status) => (
        <>
          {isRunning && (
            <div class="move">
              <div class="head">
                <strong>An administrator has started a scrub</strong>
                <span>
                  {formatBytes(checkedBytes)} of {formatBytes(totalBytes)}
                </span>
              </div>
              <Meter part={checkedBytes} whole={totalBytes} />
            </div>
          )}
          <Scrub status={status} />
          {result && <Result {...result} />}
        </>
      )}
    </LoadedPanel>
  );
}
