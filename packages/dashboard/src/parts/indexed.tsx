/** Answers from the index of all files, which the first question starts. */
import type { IndexState } from "@cfs/api";
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { base } from "../api.ts";
import type { PollOptions } from "../api.ts";
import { moment, sentence } from "../text.ts";
import { Meter } from "./meter.tsx";
import { Empty, Loaded } from "./panel.tsx";
import type { LoadedProps } from "./panel.tsx";

interface IndexReply {
  readonly index: IndexState;
}

/** A question can read the whole index, so a ready one is asked rarely. */
export const indexPoll: PollOptions<IndexReply> = {
  everyMs: (reply) => (reply?.index.state === "ready" || reply?.index.state === "off" ? 15_000 : 1_000),
  timeoutMs: 90_000,
};

/** The directory that the usage page is about. It is in the address, so Back leads up again. */
export function useDirectory(): string {
  return useLocation().query["path"] || "/";
}

export function directoryLink(path: string): string {
  return `${base}usage${path === "/" ? "" : `?${new URLSearchParams({ path }).toString()}`}`;
}

export function IndexAge({ index }: { readonly index: IndexState | null | undefined }): JSX.Element | null {
  if (index?.state !== "ready") return null;
  return (
    <small class={index.problem === "" ? "" : "stale"}>
      With all changes until {moment(index.completeUntilMs)}. {sentence(index.problem)}
    </small>
  );
}

export function NotReady({ index }: IndexReply): JSX.Element {
  const { state, problem, doneRecords, totalRecords } = index;
  if (state === "off") return <Empty title="The index is turned off">The server runs with --no-index.</Empty>;
  if (state === "failed") return <Empty title="The index has failed">{sentence(problem)} The server tries again.</Empty>;
  return (
    <Empty title="The index of all files is being built">
      <Meter part={doneRecords} whole={totalRecords} />
      {totalRecords === 0
        ? "It begins in a moment."
        : `${formatCount(doneRecords)} of about ${formatCount(totalRecords)} records are read.`}
    </Empty>
  );
}

export function Indexed<Reply extends IndexReply>({ answer, children }: LoadedProps<Reply>): JSX.Element {
  return <Loaded answer={answer}>{(reply) => (reply.index.state === "ready" ? children(reply) : <NotReady index={reply.index} />)}</Loaded>;
}
