/** What has happened to the cluster, the newest first. */
import type { ClusterEvent } from "@cfs/api";
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { base, useCall } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Icon } from "../parts/icon.tsx";
import { Sentence } from "../parts/manual.tsx";
import { Pager, Search } from "../parts/pager.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { clockTime } from "../text.ts";

const filters = [
  [false, "All"],
  [true, "Problems"],
] as const;
const countMax = 10_000;

function EventList({ events }: { readonly events: readonly ClusterEvent[] }): JSX.Element {
  const days = Map.groupBy(events, ({ timeMs }) => new Date(timeMs).toLocaleDateString("en-GB", { dateStyle: "full" }));
  return (
    <>
      {[...days].map(([day, ofDay]) => (
        <div key={day}>
          <h3 class="day">{day}</h3>
          <ol class="events">
            {ofDay.map(({ id, timeMs, level, phase, text }) => {
              const tone = phase === "end" ? "ok" : level;
              return (
                <li key={id} class={tone}>
                  <time>{clockTime(timeMs)}</time>
                  <span role="img" aria-label={phase === "end" ? "ended" : level}>
                    <Icon name={tone} />
                  </span>
                  <span>
                    <Sentence text={text} />
                  </span>
                </li>
              );
            })}
          </ol>
        </div>
      ))}
    </>
  );
}

export function RecentEventsPanel(): JSX.Element {
  return (
    <LoadedPanel title="Latest events" aside={<a href={`${base}events`}>All events</a>} answer={useCall("events", { countMax: 5 })}>
      {({ events }) =>
        events.length === 0 ? <p class="unknown">Nothing has happened yet.</p> : <EventList events={events.toReversed()} />
      }
    </LoadedPanel>
  );
}

export function EventsPanel(): JSX.Element {
  const [isProblems, setIsProblems] = useState(false);
  const { answer, paging } = useServedPage(
    "events",
    { countMax },
    { everyMs: 3_000, limit: 50, alsoSearch: isProblems ? "is:problem" : "" },
  );
  const choose = (value: boolean): void => {
    setIsProblems(value);
    paging.change({});
  };
  const controls = (
    <div class="actions">
      <Search label="Search the events" paging={paging} />
      <Choice label="Which events" options={filters} value={isProblems} onChoose={choose} />
    </div>
  );
  return (
    <LoadedPanel title="History" aside={controls} answer={answer}>
      {({ events, omittedCount }) => (
        <>
          {events.length > 0 ? (
            <EventList events={events} />
          ) : (
            <Empty title={paging.query.search === "" && !isProblems ? "Nothing has happened yet" : "No event fits"} />
          )}
          <Pager label="Events" paging={paging} />
          {omittedCount > 0 && <small>For {counted(omittedCount, "older event")}, see: cfs admin events --help</small>}
        </>
      )}
    </LoadedPanel>
  );
}
