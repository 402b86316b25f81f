/** Where each byte of the drives is, and when they will be full. */
import type { SpaceReply } from "@cfs/api";
import { driveRows, fullnessOf, fullText, heldTexts, usedRows } from "@cfs/api/space-figures";
import type { SpaceRow } from "@cfs/api/space-figures";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { base, useCall } from "../api.ts";
import type { Answer } from "../api.ts";
import { ManualLink } from "../parts/manual.tsx";
import { Loaded, LoadedPanel, Panel } from "../parts/panel.tsx";
import { Plot } from "../parts/plot.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { useTimeRange } from "../parts/time-range.tsx";
import { percent, sentence } from "../text.ts";

export const useSpace = (): Answer<SpaceReply> => useCall("space", {}, { everyMs: 5_000 });

function partColumns(totalBytes: number): Column<SpaceRow>[] {
  return [
    {
      title: "Part",
      cell: ({ name }) => (
        <>
          <span class={`dot part-${name}`} /> {name === "stored" ? <a href={`${base}usage`}>stored</a> : name}
        </>
      ),
    },
    { title: "Size", kind: "number", cell: ({ bytes }) => formatBytes(bytes), by: ({ bytes }) => bytes },
    { title: "Share", kind: "number", cell: ({ bytes }) => percent(bytes, totalBytes) },
    { title: "What it is", kind: "name", isMinor: true, cell: ({ meaning }) => <span class="soft">{sentence(meaning)}</span> },
  ];
}

export function SpacePartsPanel(): JSX.Element {
  const answer = useSpace();
  return (
    <Panel
      title="Where each byte is"
      aside={
        answer.data && (
          <small>
            {formatBytes(answer.data.totalBytes)} on all drives, {fullText(fullnessOf(answer.data))}
          </small>
        )
      }
    >
      <Loaded answer={answer}>
        {({ parts, totalBytes, fileData }) => (
          <>
            <div class="stack" aria-hidden="true">
              {driveRows({ parts })
                .filter(({ bytes }) => bytes > 0)
                .map(({ name, bytes }) => (
                  <span key={name} class={`part-${name}`} style={{ flexGrow: String(bytes) }} title={`${name}: ${formatBytes(bytes)}`} />
                ))}
            </div>
            <Table label="Parts of the space" columns={partColumns(totalBytes)} rows={driveRows({ parts })} />
            <p class="soft">
              {fileData !== null && heldTexts(fileData).map((text) => `${sentence(text)} `)}
              <ManualLink page="docs/operating/space.md#the-figures">What the figures mean</ManualLink>
            </p>
          </>
        )}
      </Loaded>
    </Panel>
  );
}

export function TrendPanel(): JSX.Element {
  const { rangeMs: spanMs, choice } = useTimeRange(["day", "week", "month", "all"], "month");
  return (
    <LoadedPanel title="Trend" aside={choice} answer={useSpace()}>
      {({ samples, trend, parts, fileData }) => {
        const rows = usedRows({ parts, fileData });
        const { timeMs: nowMs = 0, usedBytes = 0, availableBytes = 0 } = samples.at(-1) ?? {};
        const recent = samples.filter(({ timeMs }) => timeMs >= nowMs - spanMs);
        const lines = [{ name: "Used", values: recent.map((sample) => sample.usedBytes) }];
        return (
          <>
            <p class="figure">
              <strong>{formatBytes(usedBytes)}</strong> used, space for {formatBytes(availableBytes)} more. {sentence(trend.text)}
            </p>
            {rows.length > 1 && (
              <p class="soft">The used space is {rows.map(({ name, bytes }) => `${formatBytes(bytes)} ${name}`).join(", ")}.</p>
            )}
            <Plot timesMs={recent.map(({ timeMs }) => timeMs)} lines={lines} format={formatBytes} topMin={1 << 20} height={190} isBinary />
          </>
        );
      }}
    </LoadedPanel>
  );
}
