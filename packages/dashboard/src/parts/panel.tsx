/** The box around one subject, with its states: loading, failed, out of date, and empty. */
import type { ComponentChildren, JSX } from "preact";
import { useId, useRef } from "preact/hooks";
import type { Answer, CallError } from "../api.ts";
import { clockTime, sentence } from "../text.ts";
import { Command } from "./command.tsx";
import { Icon } from "./icon.tsx";
import { Sentence } from "./manual.tsx";

interface PanelProps {
  readonly title: string;
  /** Of a wide window. Default: all of it. */
  readonly width?: "half" | "third" | "quarter";
  /** Beside the title: a remark, or controls. */
  readonly aside?: ComponentChildren;
  readonly children: ComponentChildren;
}

export function Panel({ title, width, aside, children }: PanelProps): JSX.Element {
  const id = useId();
  return (
    <section class={`panel ${width ?? ""}`} aria-labelledby={id}>
      <div class="head">
        <h2 id={id}>{title}</h2>
        {aside}
      </div>
      {children}
    </section>
  );
}

export function Failure({ error }: { readonly error: CallError }): JSX.Element {
  return (
    <div class="failure">
      <Icon name="warning" />
      <p>
        <Sentence text={error.message} /> <Sentence text={error.next} />
      </p>
    </div>
  );
}

export interface LoadedProps<Reply> {
  readonly answer: Answer<Reply>;
  readonly children: (reply: Reply) => ComponentChildren;
}

export function Loaded<Reply>({ answer, children }: LoadedProps<Reply>): JSX.Element {
  const { data, dataUpdatedAt, error } = answer;
  // A query without data forgets its error while it tries again, which would make the panel blink.
  const failure = useLastError(error, data === undefined && answer.errorUpdateCount > 0);
  if (data === undefined) {
    if (failure === null) return <div class="loading" role="status" aria-label="Loading" />;
    // The frame or the verdict explains these two at length.
    const isOutage = failure.status === 0 || failure.message.startsWith("no node serves");
    return isOutage ? <p class="unknown">Not known until the servers answer.</p> : <Failure error={failure} />;
  }
  return (
    <>
      {error !== null && (
        <p class="stale outdated" title={sentence(error.message)}>
          <Icon name="warning" /> Not updated since {clockTime(dataUpdatedAt)}
        </p>
      )}
      {answer.isPlaceholderData && <p class="unseen outdated">Loading</p>}
      {children(data)}
    </>
  );
}

/** A panel that shows one answer. */
export function LoadedPanel<Reply>({ answer, children, ...panel }: Omit<PanelProps, "children"> & LoadedProps<Reply>): JSX.Element {
  return (
    <Panel {...panel}>
      <Loaded answer={answer}>{children}</Loaded>
    </Panel>
  );
}

function useLastError(error: CallError | null, isRetrying: boolean): CallError | null {
  const last = useRef(error);
  if (error !== null || !isRetrying) last.current = error;
  return last.current;
}

interface EmptyProps {
  readonly title: string;
  /** It would fill the panel. */
  readonly command?: string;
  readonly children?: ComponentChildren;
}

export function Empty({ title, command, children }: EmptyProps): JSX.Element {
  return (
    <div class="empty">
      <strong>{title}</strong>
      {command !== undefined && <Command text={command} />}
      {children}
    </div>
  );
}
