/** Throughput, operations and latency of the whole cluster, as they happen. */
import type { FigureStep } from "@cfs/api";
import { formatBytes, formatLatency } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { useCall } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Empty, Loaded, Panel } from "../parts/panel.tsx";
import { Plot } from "../parts/plot.tsx";
import { rate } from "../text.ts";

interface TrafficProps {
  readonly title: string;
  readonly lines: Readonly<Record<string, (step: FigureStep) => number | null>>;
  readonly format: (value: number) => string;
  readonly topMin: number;
  readonly isBinary?: boolean;
  readonly controls?: JSX.Element;
}

function Traffic({ title, lines, controls, ...scale }: TrafficProps): JSX.Element {
  const answer = useCall("figures", {}, { everyMs: 2_000 });
  const silent = answer.data?.silentNodes ?? [];
  const without = silent.length === 1 ? `without server ${silent[0]}` : `without ${silent.length} servers`;
  return (
    <Panel title={title} width="third" aside={controls ?? (silent.length > 0 && <small>{without}</small>)}>
      <Loaded answer={answer}>
        {({ steps }) =>
          steps.length === 0 ? (
            <Empty title="No figures yet">The first ones come in a few seconds.</Empty>
          ) : (
            <Plot
              timesMs={steps.map(({ timeMs }) => timeMs)}
              lines={Object.entries(lines).map(([name, valueOf]) => ({ name, values: steps.map(valueOf) }))}
              {...scale}
            />
          )
        }
      </Loaded>
    </Panel>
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
