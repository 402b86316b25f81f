/**
 * Reads the change feed, on any node (docs/internals/feed.md).
 *
 * A position is the id of a batch, and a number of events behind it. Invariant: a reader gets each
 * event behind its position once and in order, or is told of a gap.
 */
import { CfsError, RecentMap } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { BatchReader, EventPlaces, FeedGap, watchEventOf } from "@cfs/namespace";
import type { FeedEvent, FeedPage, WatchEvent, WatchQuery } from "@cfs/namespace";
import type { Inspection } from "../../shards/inspection.ts";
import type { PathSearch } from "../../shards/views/path-search.ts";
import type { Shards } from "../../shards/shards.ts";
import type { Called, CallsOf } from "../../shards/team.ts";
import { FeedKeeper } from "./feed-keeper.ts";
import type { FoundBatches } from "./feed-keeper.ts";
import { FeedShards } from "./feed-shards.ts";

export interface FeedParts {
  readonly shards: Shards;
  readonly inspection: Pick<Inspection, "whileQuiet">;
  readonly paths: Pick<PathSearch, "linkOf">;
  readonly clock: Clock;
}

export interface FeedReadOptions {
  /** How long to wait for the next batch. A page can be empty all the same. */
  readonly waitMs: number;
  readonly signal?: AbortSignal;
  readonly eventsMax?: number;
}

interface KeeperCalls {
  feedStart(): Promise<number>;
  feedBatches(id: number, waitMs: number, isUrgent: boolean): Promise<FoundBatches>;
  feedBatchAt(timeMs: number): Promise<number>;
}

/** A reader between two pages. */
interface Reading {
  reader: BatchReader | null;
  readonly places: EventPlaces;
}

interface Shape<Event> {
  readonly hasPaths: boolean;
  /** Null leaves the event out. */
  convert(event: FeedEvent, reader: BatchReader, places: EventPlaces): Promise<Event | null> | Event;
  /** Gives the event its position. Returns the bytes that it adds to a reply. */
  place(event: Event, position: string): number;
}

/** Events that one call looks at. */
const stepsMax = 4_096;
const pageBytesMax = 512 << 10;
const eventBytes = 200;
/** Of one call to the coordinator. */
const waitMsMax = 1_000;
const parkedMax = 64;

const rawShape: Shape<FeedEvent> = { hasPaths: false, convert: (event) => event, place: () => 0 };
const positionOf = (id: number, offset = 0): string => `${id}-${offset}`;

function parsePosition(text: string): [id: number, offset: number] {
  const [, id, offset] = /^(\d{1,15})-(\d{1,10})$/.exec(text) ?? [];
  if (id !== undefined) return [Number(id), Number(offset)];
  throw new CfsError("INVALID", "this is no position of the feed", { details: { next: "take the field position of an event" } });
}

export class Feed {
  /** Only the coordinator may use it. */
  readonly keeper: FeedKeeper;
  readonly #parts: FeedParts;
  readonly #all: FeedShards;
  readonly #callsOf: CallsOf<KeeperCalls>;
  /** By position. They spare the next page the start of its batch, and its directories. */
  readonly #parked = new RecentMap<string, Reading[]>(parkedMax);

  constructor(parts: FeedParts) {
    const { shards, paths } = parts;
    const all = (this.#all = new FeedShards(shards, paths));
    const keeper = (this.keeper = new FeedKeeper({ ...parts, all }));
    this.#parts = parts;
    this.#callsOf = shards.offer<KeeperCalls>({
      feedStart: () => keeper.start(),
      feedBatches: (id, waitMs, isUrgent) => keeper.batchesFrom(id, waitMs, isUrgent),
      feedBatchAt: (timeMs) => keeper.batchAt(timeMs),
    });
  }

  get #keeper(): Called<KeeperCalls> {
    return this.#callsOf.ofShard(0);
  }

  /** Turns the feed on. Each change that the live state lacks then lies behind the position. */
  async start(): Promise<string> {
    return positionOf(await this.#keeper.feedStart());
  }

  /** With inode numbers, and without regard to permissions. */
  readRaw(position: string, options: FeedReadOptions): Promise<FeedPage<FeedEvent>> {
    return this.#read(position, options, rawShape);
  }

  async watch(query: WatchQuery, options: FeedReadOptions): Promise<FeedPage<WatchEvent>> {
    if (query.since === "") return { events: [], next: await this.start(), isGap: false, completeUntilMs: 0 };
    const [, time] = /^t(\d{1,15})$/.exec(query.since) ?? [];
    const position = time === undefined ? query.since : positionOf(await this.#keeper.feedBatchAt(Number(time)));
    return this.#read<WatchEvent>(position, options, {
      hasPaths: true,
      convert: (event, reader, places) => watchEventOf({ reader, places }, event, query),
      place: (event, at) => {
        event.position = at;
        // JSON takes six bytes for a control character.
        return eventBytes + 6 * (event.path.length + event.from.length) + event.pathBase64.length + event.fromBase64.length;
      },
    });
  }

  async #whenBatches(id: number, { waitMs, signal }: FeedReadOptions, isUrgent: boolean): Promise<FoundBatches> {
    const { clock } = this.#parts;
    for (const untilMs = clock.monotonicMs() + waitMs; ;) {
      signal?.throwIfAborted();
      const leftMs = untilMs - clock.monotonicMs();
      const found = await this.#keeper.feedBatches(id, Math.min(leftMs, waitMsMax), isUrgent);
      if (found.batches.length !== 1 || found.batches[0]?.id !== id || clock.monotonicMs() >= untilMs) return found;
    }
  }

  async #read<Event>(position: string, options: FeedReadOptions, shape: Shape<Event>): Promise<FeedPage<Event>> {
    const [id, offset] = parsePosition(position);
    const { batches, completeUntilMs } = await this.#whenBatches(id, options, shape.hasPaths);
    const page = { events: [] as Event[], next: position, isGap: false, completeUntilMs: 0 };
    const [first] = batches;
    if (first?.id !== id) return { ...page, next: positionOf(first?.id ?? 0), isGap: true };
    const reading = this.#parked.get(position)?.pop() ?? { reader: null, places: new EventPlaces(this.#all) };
    const room = { steps: options.eventsMax ?? stepsMax, bytes: pageBytesMax };
    for (const [at, begin] of batches.entries()) {
      const end = batches[at + 1];
      if (end === undefined) page.completeUntilMs = completeUntilMs;
      if (end === undefined || room.steps <= 0 || room.bytes <= 0) break;
      try {
        const reader = (reading.reader ??= new BatchReader(this.#all.page, begin.counts, end.counts));
        while (at === 0 && reader.offset < offset) if ((await reader.next()) === null) throw new FeedGap();
        if (await fill({ reader, places: reading.places, shape, room }, page, [begin.id, end.id])) reading.reader = null;
      } catch (reason) {
        if (!(reason instanceof FeedGap)) throw reason;
        return page.events.length > 0 ? page : { ...page, next: positionOf(end.id), isGap: true };
      }
      if (reading.reader !== null) break;
    }
    this.#parked.set(page.next, [...(this.#parked.get(page.next) ?? []).slice(-7), reading]);
    return page;
  }
}

interface Filling<Event> {
  readonly reader: BatchReader;
  readonly places: EventPlaces;
  readonly shape: Shape<Event>;
  readonly room: { steps: number; bytes: number };
}

/** True when the batch has ended. */
async function fill<Event>(
  { reader, places, shape, room }: Filling<Event>,
  page: { readonly events: Event[]; next: string },
  [beginId, endId]: readonly [number, number],
): Promise<boolean> {
  for (let last: Event | null = null; room.steps-- > 0 && room.bytes > 0;) {
    const event = await reader.next();
    if (event === null) {
      page.next = positionOf(endId);
      // This position lasts as long as nothing follows it.
      if (last !== null) shape.place(last, page.next);
      return true;
    }
    places.pass(event);
    const converted = await shape.convert(event, reader, places);
    page.next = positionOf(beginId, reader.offset);
    if (converted === null) continue;
    last = converted;
    page.events.push(converted);
    room.bytes -= shape.place(converted, page.next);
  }
  return false;
}
