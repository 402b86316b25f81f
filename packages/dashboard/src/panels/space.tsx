/** Where each byte of the drives is, and when they will be full. */
import type { SpacePart, SpaceReply } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { base, useCall } from "../api.ts";
import type { Answer } from "../api.ts";
import { Loaded, Panel } from "../parts/panel.tsx";
import { Plot } from "../parts/plot.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { useTimeRange } from "../parts/time-range.tsx";
import { percent, sentence } from "../text.ts";

export const useSpace = (): Answer<SpaceReply> => useCall("space", {}, { everyMs: 5_000 });

function partColumns(totalBytes: number): Column<SpacePart>[] {
  return [
    {
      title: "Part",
      cell: ({ name }) => (
        <>
          <span class={`dot part-${name}`} /> {name === "files" ? <a href={`${base}usage`}>files</a> : name}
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
    <Panel title="Where each byte is" aside={answer.data && <small>{formatBytes(answer.data.totalBytes)} on all drives</small>}>
      <Loaded answer={answer}>
        {({ parts, totalBytes }) => (
          <>
            <div class="stack" aria-hidden="true">
              {parts
                .filter(({ bytes }) => bytes > 0)
                .map(({ name, bytes }) => (
                  <span key={name} class={`part-${name}`} style={{ flexGrow: String(bytes) }} title={`${name}: ${formatBytes(bytes)}`} />
                ))}
            </div>
            <Table label="Parts of the space" columns={partColumns(totalBytes)} rows={parts} />
          </>
        )}
      </Loaded>
    </Panel>
  );
}

export function TrendPanel(): JSX.Element {
  const { rangeMs: spanMs, choice } = useTimeRange(["day", "week", "month", "all"], "month");
  return (
    <Panel title="Trend" aside={choice}>
      <Loaded answer={useSpace()}>
        {({ samples, trend }) => {
          const { timeMs: nowMs = 0, usedBytes = 0, availableBytes = 0 } = samples.at(-1) ?? {};
          const recent = samples.filter(({ timeMs }) => timeMs >= nowMs - spanMs);
          const lines = [{ name: "File data", values: recent.map((sample) => sample.usedBytes) }];
          return (
            <>
              <p class="figure">
                <strong>{percent(usedBytes, usedBytes + availableBytes)} full</strong> with room for {formatBytes(availableBytes)} more.{" "}
                {sentence(trend.text)}
              </p>
              <Plot
                timesMs={recent.map(({ timeMs }) => timeMs)}
                lines={lines}
                format={formatBytes}
                topMin={1 << 20}
                height={190}
                isBinary
              />
            </>
          );
        }}
      </Loaded>
    </Panel>
  );
}
