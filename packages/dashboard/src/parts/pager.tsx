/** The controls of a long list: a search field above it, and the way through its pages below. */
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";
import { useEffect, useRef } from "preact/hooks";
import { duration } from "../text.ts";
import type { Paging } from "./paging.ts";

interface ControlProps {
  readonly label: string;
  readonly paging: Paging;
}

const typingMs = 250;
const shownAgeMsMin = 5_000;

export function Pager({ label, paging: { query, page, isTurning, change, readAgain } }: ControlProps): JSX.Element | null {
  const { matchCount = 0, skippedCount = 0, previous = "", next = "", readCount, ageMs = 0 } = page ?? {};
  // A list can shrink while somebody looks at its last page.
  const isPastEnd = !isTurning && skippedCount > 0 && skippedCount === matchCount;
  useEffect(() => void (isPastEnd && change({ after: previous })), [isPastEnd, previous]);
  if (readCount !== undefined) return <small role="status">The server reads this long list: {formatCount(readCount)} rows so far…</small>;
  const age = ageMs >= shownAgeMsMin && (
    <small>
      This long list was read {duration(ageMs)} ago, so newer rows can be missing.{" "}
      <button type="button" class="action" onClick={() => void readAgain?.().catch(reportError)}>
        Read it again
      </button>
    </small>
  );
  if (skippedCount === 0 && next === "") return age || null;
  // A disabled button would lose the focus.
  const button = (text: string, isPossible: boolean, after: string): JSX.Element => (
    <button type="button" aria-disabled={!isPossible} onClick={() => isPossible && !isTurning && change({ after })}>
      {text}
    </button>
  );
  return (
    <>
      <div class="pager" role="group" aria-label={`Pages: ${label}`}>
        <small aria-live="polite">{`${formatCount(skippedCount + 1)} to ${formatCount(Math.min(matchCount, skippedCount + query.limit))} of ${formatCount(matchCount)}`}</small>
        {button("First", skippedCount > 0, "")}
        {button("Previous", skippedCount > 0, previous)}
        {button("Next", next !== "", next)}
      </div>
      {age}
    </>
  );
}

export function Search({ label, paging: { query, change } }: ControlProps): JSX.Element {
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined);
  const field = useRef<HTMLInputElement>(null);
  // It shows the search that is in force, unless the visitor is typing the next one.
  useEffect(() => {
    if (field.current !== null && field.current !== document.activeElement) field.current.value = query.search;
  }, [query.search]);
  const onInput = (): void => {
    const search = field.current?.value.trim().toWellFormed() ?? "";
    clearTimeout(timer.current);
    timer.current = setTimeout(() => change({ search }), typingMs);
  };
  return <input ref={field} type="search" class="search" aria-label={label} placeholder={label} maxLength={64} onInput={onInput} />;
}
