/** Throughput, operations and latency of the whole cluster, as they happen. */
import type { FiguresReply, FigureStep } from "@cfs/api";
import { formatBytes, formatLatency } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCall } from "../api.ts";
import type { Answer } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Plot } from "../parts/plot.tsx";
import { useTimeRange } from "../parts/time-range.tsx";
import { duration, rate } from "../text.ts";

interface TrafficProps {
  readonly title: string;
  readonly lines: Readonly<Record<string, (step: FigureStep) => number | null>>;
  readonly format: (value: number) => string;
  readonly topMin: number;
  readonly isBinary?: boolean;
  readonly controls?: JSX.Element;
}

function useFigures(): { readonly answer: Answer<FiguresReply>; readonly choice: JSX.Element } {
  const { rangeMs, choice } = useTimeRange(["15m", "hour", "day", "week", "month"], "15m");
  const everyMs = (reply?: FiguresReply): number => (reply?.silentNodes.length === 0 ? Math.min(reply.stepMs, 15_000) : 2_000);
  return { answer: useCall("figures", { rangeMs }, { everyMs }), choice };
}

/** It stands above the three plots. */
export function TrafficRange(): JSX.Element {
  const { answer, choice } = useFigures();
  const { stepMs = 0, silentNodes: silent = [] } = answer.data ?? {};
  const without = silent.length === 1 ? `server ${silent[0]}` : `${silent.length} servers`;
  return (
    <div class="head range">
      <small>
        {stepMs > 0 && `Means over ${duration(stepMs)}, since the start of each server`}
        {silent.length > 0 && <span class="stale">, without {without}</span>}
      </small>
      {choice}
    </div>
  );
}

function Traffic({ title, lines, controls, ...scale }: TrafficProps): JSX.Element {
  const { answer } = useFigures();
  return (
    <LoadedPanel title={title} width="third" aside={controls} answer={answer}>
      {({ steps, stepMs }) =>
        steps.length === 0 ? (
          <Empty title="No figures yet">The first ones come within {duration(stepMs)}.</Empty>
        ) : (
          <Plot
            timesMs={steps.map(({ timeMs }) => timeMs)}
            lines={Object.entries(lines).map(([name, valueOf]) => ({ name, values: steps.map(valueOf) }))}
            {...scale}
          />
        )
      }
    </LoadedPanel>
  );
}

export function ThroughputPanel(): JSX.Element {
  const lines: TrafficProps["lines"] = { Read: ({ readBytes }) => readBytes, Written: ({ writtenBytes }) => writtenBytes };
  return <Traffic title="Throughput" lines={lines} format={(bytes) => `${formatBytes(bytes)}/s`} topMin={1 << 20} isBinary />;
}

export function OperationsPanel(): JSX.Element {
  return <Traffic title="Operations" lines={{ "Per second": ({ operations }) => operations }} format={rate} topMin={10} />;
}

const measures = [
  [false, "Mean"],
  [true, "p99"],
] as const;

export function LatencyPanel(): JSX.Element {
  const [isTail, setIsTail] = useState(false);
  // A step without calls has no latency.
  const lines: TrafficProps["lines"] = isTail
    ? { "Read, p99": (step) => step.readP99Ms || null, "Commit, p99": (step) => step.commitP99Ms || null }
    : { Read: (step) => step.readMeanMs || null, Commit: (step) => step.commitMeanMs || null };
  const controls = <Choice label="Measure" options={measures} value={isTail} onChoose={setIsTail} />;
  return <Traffic title="Latency" lines={lines} format={(ms) => formatLatency(1000 * ms)} topMin={1} controls={controls} />;
}
