/** The filter of a directory with more names than one call gives. The server searches in steps. */
import type { BrowseDirectoryReply, BrowsedEntry } from "@cfs/api";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { post } from "../api.ts";
import { Search } from "./pager.tsx";

interface NameSearchProps {
  readonly path: string;
  readonly snapshot: string;
  /** Null without a filter. */
  readonly children: (found: readonly BrowsedEntry[] | null) => JSX.Element;
}

const typingMs = 250;
/** After so many steps or rows, the visitor decides whether the search goes on. */
const stepsMax = 100;
const rowsMax = 500;
const begun = { rows: [] as readonly BrowsedEntry[], next: 0, isRunning: true, failure: "" };

export function NameSearch({ path, snapshot, children }: NameSearchProps): JSX.Element {
  const [wish, setWish] = useState({ filter: "", after: 0 });
  const [{ rows, next, isRunning, failure }, setState] = useState(begun);
  useEffect(() => {
    if (wish.filter === "") return undefined;
    const [stop, words] = [new AbortController(), wish.filter.toLowerCase().split(/\s+/)];
    let state = { ...begun, next: wish.after };
    const search = async (): Promise<void> => {
      for (let step = 1; state.isRunning; step++) {
        const request = { path, snapshot, filter: wish.filter, after: state.next, limit: rowsMax };
        const page = await post<BrowseDirectoryReply>("browseDirectory", request, { signal: stop.signal });
        // During an upgrade, the coordinator may not know the filter.
        const all = [...state.rows, ...page.entries.filter(({ name }) => words.every((word) => name.toLowerCase().includes(word)))];
        state = { ...state, rows: all, next: page.next, isRunning: page.next !== 0 && step < stepsMax && all.length < rowsMax };
        if (!stop.signal.aborted) setState(state);
      }
    };
    const fail = (reason: unknown): void => {
      if (!stop.signal.aborted) setState({ ...state, isRunning: false, failure: (reason as Error).message });
    };
    const timer = setTimeout(() => void search().catch(fail), typingMs);
    return () => {
      clearTimeout(timer);
      stop.abort();
    };
  }, [path, snapshot, wish]);
  const begin = (filter: string, after: number): void => {
    setState(begun);
    setWish({ filter, after });
  };
  const none = `No ${wish.after === 0 ? "" : "further "}name in this directory fits this filter.`;
  const result = next !== 0 ? "Only a part of the directory was searched." : rows.length === 0 ? none : "The search is complete.";
  return (
    <>
      <Search label="Filter: Entries" onSearch={(filter) => begin(filter, 0)} />
      {children(wish.filter === "" ? null : rows)}
      <small role="status">
        {wish.filter !== "" && (isRunning ? "Searching…" : failure ? `The search has failed: ${failure}` : result)}
      </small>
      {!isRunning && (next !== 0 || failure !== "") && (
        <button type="button" class="more" onClick={() => begin(wish.filter, next)}>
          Search the next part
        </button>
      )}
    </>
  );
}
