/** What has happened to the cluster, the newest first. */
import type { ClusterEvent } from "@cfs/api";
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { base, useCall } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { Icon } from "../parts/icon.tsx";
import { Sentence } from "../parts/manual.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { clockTime } from "../text.ts";

const filters = [
  [false, "All"],
  [true, "Problems"],
] as const;
const countMax = 500;

function EventList({ events }: { readonly events: readonly ClusterEvent[] }): JSX.Element {
  const days = Map.groupBy(events.toReversed(), ({ timeMs }) => new Date(timeMs).toLocaleDateString("en-GB", { dateStyle: "full" }));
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
      {({ events }) => (events.length === 0 ? <p class="unknown">Nothing has happened yet.</p> : <EventList events={events} />)}
    </LoadedPanel>
  );
}

export function EventsPanel(): JSX.Element {
  const [isProblems, setIsProblems] = useState(false);
  const [search, setSearch] = useState("");
  const fits = ({ level, text }: ClusterEvent): boolean =>
    !(isProblems && level === "note") && text.toLowerCase().includes(search.toLowerCase());
  const controls = (
    <div class="actions">
      <input type="search" aria-label="Search the events" placeholder="Search" onInput={(event) => setSearch(event.currentTarget.value)} />
      <Choice label="Which events" options={filters} value={isProblems} onChoose={setIsProblems} />
    </div>
  );
  return (
    <LoadedPanel title="History" aside={controls} answer={useCall("events", { countMax })}>
      {({ events, omittedCount }) => (
        <>
          {events.some(fits) ? (
            <EventList events={events.filter(fits)} />
          ) : (
            <Empty title={events.length === 0 ? "Nothing has happened yet" : "No event fits"} />
          )}
          {omittedCount > 0 && <small>For {counted(omittedCount, "older event")}, see: cfs admin events --help</small>}
        </>
      )}
    </LoadedPanel>
  );
}
