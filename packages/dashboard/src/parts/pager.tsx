/** The controls of a long list: a search field above it, and the way through its pages below. */
import { formatCount } from "@cfs/core/format";
import type { JSX } from "preact";

interface PagerProps {
  readonly label: string;
  /** The index of the first row that is shown. */
  readonly first: number;
  readonly pageRows: number;
  readonly count: number;
  readonly onTurn: (first: number) => void;
}

/** A list can shrink while somebody looks at its last page. */
export function firstOfPage(wanted: number, pageRows: number, count: number): number {
  return Math.max(0, Math.min(wanted, pageRows * (Math.ceil(count / pageRows) - 1)));
}

export function Pager({ label, first, pageRows, count, onTurn }: PagerProps): JSX.Element | null {
  if (count <= pageRows) return null;
  // A disabled button would lose the focus.
  const button = (text: string, to: number): JSX.Element => (
    <button type="button" aria-disabled={to < 0 || to >= count} onClick={() => onTurn(firstOfPage(to, pageRows, count))}>
      {text}
    </button>
  );
  return (
    <div class="pager" role="group" aria-label={`Pages: ${label}`}>
      <small aria-live="polite">{`${formatCount(first + 1)} to ${formatCount(Math.min(count, first + pageRows))} of ${formatCount(count)}`}</small>
      {button("Previous", first - pageRows)}
      {button("Next", first + pageRows)}
    </div>
  );
}

interface SearchProps {
  readonly label: string;
  readonly onSearch: (text: string) => void;
}

export function Search({ label, onSearch }: SearchProps): JSX.Element {
  return (
    <input
      type="search"
      class="search"
      aria-label={label}
      placeholder={label}
      maxLength={64}
      onInput={(event) => onSearch(event.currentTarget.value.trim())}
    />
  );
}
