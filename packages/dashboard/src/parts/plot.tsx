/** Lines over time. The legend has the newest values, or those under the pointer. */
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { moment } from "../text.ts";

export interface Line {
  readonly name: string;
  /** Null is a gap. */
  readonly values: readonly (number | null)[];
}

interface PlotProps {
  readonly timesMs: readonly number[];
  readonly lines: readonly Line[];
  readonly format: (value: number) => string;
  /** The axis reaches at least so high, so an idle cluster does not show noise as peaks. */
  readonly topMin: number;
  readonly isBinary?: boolean;
  readonly height?: number;
}

/** A canvas knows no themes. These can be read on light and on dark. */
const colours = ["#4c6ef5", "#e8590c", "#0ca678"];
const axis = {
  stroke: "#7d8594",
  font: "11px Inter, system-ui, sans-serif",
  ticks: { show: false },
  grid: { stroke: "#7d859426", width: 1 },
};
const binarySteps = Array.from({ length: 62 }, (_, power) => 2 ** power);

function timeLabel(seconds: number, stepSeconds: number): string {
  const day = { day: "numeric", month: "short" } as const;
  const time = { hour: "2-digit", minute: "2-digit", ...(stepSeconds < 60 ? ({ second: "2-digit" } as const) : {}) } as const;
  return new Date(seconds * 1000).toLocaleString("en-GB", stepSeconds >= 86_400 ? day : stepSeconds >= 21_600 ? { ...day, ...time } : time);
}

function optionsOf(now: () => PlotProps, onCursor: (index: number | null) => void): uPlot.Options {
  const { lines, height = 150, isBinary = false } = now();
  const timeRange: uPlot.Range.Function = (_, first, last) => [Math.min(last - 60, first), last];
  const series = lines.map((_, index): uPlot.Series => {
    const stroke = colours[index] ?? axis.stroke;
    return { stroke, fill: `${stroke}1c`, width: 1.75, points: { show: false, size: 4, fill: stroke, filter: lonePoints } };
  });
  return {
    width: 300,
    height,
    padding: [8, 22, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: { x: { range: timeRange }, y: { range: (_, __, top) => [0, Math.max(now().topMin, 1.1 * top)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: (_, __, first, last) => (last - first > 86_400 ? 96 : 54),
        grid: { show: false },
        values: (_, ticks, __, ___, step) => ticks.map((at) => timeLabel(at, step)),
      },
      {
        ...axis,
        size: (_, labels) => 14 + 6.2 * Math.max(3, ...(labels ?? []).map(({ length }) => length)),
        space: 28,
        ...(isBinary ? { incrs: binarySteps } : {}),
        values: (_, ticks) => ticks.map(tickLabel),
      },
    ],
    series: [{}, ...series],
    hooks: { setCursor: [({ cursor }) => onCursor(cursor.idx ?? null)] },
  };

  function tickLabel(value: number): string {
    return value === 0
      ? "0"
      : now()
          .format(value)
          .replace(/\.0+(?= |$)/, "");
  }
}

/** A value between two gaps makes no line. */
function lonePoints({ data }: uPlot, line: number): number[] {
  const values = Array.from(data[line] ?? []);
  const isGap = (at: number): boolean => typeof values[at] !== "number";
  return [...values.keys()].filter((at) => !isGap(at) && isGap(at - 1) && isGap(at + 1));
}

export function Plot(props: PlotProps): JSX.Element {
  const { timesMs, lines, format } = props;
  const [box, plot, latest] = [useRef<HTMLDivElement>(null), useRef<uPlot | null>(null), useRef(props)];
  const [cursor, setCursor] = useState<number | null>(null);
  latest.current = props;
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const made = new uPlot(
      optionsOf(() => latest.current, setCursor),
      [[], ...lines.map(() => [])],
      element,
    );
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height: made.height }));
    sizes.observe(element);
    plot.current = made;
    return () => {
      sizes.disconnect();
      made.destroy();
    };
  }, []);
  useEffect(
    () => plot.current?.setData([timesMs.map((ms) => ms / 1000), ...lines.map(({ values }) => [...values])]),
    // The share of a server can arrive later, and change old values.
    [timesMs.length, timesMs.at(-1), timesMs[0], lines.map(({ values }) => values.join()).join()],
  );
  const at = cursor ?? timesMs.length - 1;
  return (
    <div class="plot">
      <dl class="legend">
        {lines.map(({ name, values }, index) => (
          <div key={name}>
            <dt>
              <span class="dot" style={{ background: colours[index] }} /> {name}
            </dt>
            <dd>{typeof values[at] === "number" ? format(values[at]) : "–"}</dd>
          </div>
        ))}
      </dl>
      <div ref={box} class="canvas" aria-hidden="true" style={{ height: `${props.height ?? 150}px` }} />
      {cursor !== null && <small class="when">{moment(timesMs[at] ?? 0)}</small>}
    </div>
  );
}
