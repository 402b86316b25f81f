/** The time range of the plots of a page. It is in the address, so a reload and a link keep it. */
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { Choice } from "./choice.tsx";

const dayMs = 86_400_000;
const ranges = {
  "15m": [900_000, "15 min"],
  hour: [3_600_000, "Hour"],
  day: [dayMs, "Day"],
  week: [7 * dayMs, "Week"],
  month: [30 * dayMs, "Month"],
  all: [Infinity, "All"],
} satisfies Record<RangeName, [number, string]>;

type RangeName = "15m" | "hour" | "day" | "week" | "month" | "all";

export interface TimeRange {
  readonly rangeMs: number;
  readonly choice: JSX.Element;
}

export function useTimeRange(names: readonly RangeName[], usual: RangeName): TimeRange {
  const place = useLocation();
  const name = names.find((known) => known === place.query["range"]) ?? usual;
  const choose = (range: RangeName): void =>
    place.route(`${location.pathname}?${new URLSearchParams({ ...place.query, range }).toString()}`, true);
  const options = names.map((each) => [each, ranges[each][1]] as const);
  return { rangeMs: ranges[name][0], choice: <Choice label="Time range" options={options} value={name} onChoose={choose} /> };
}
