/**
 * Which fragments to look at on a drive that comes back. What happens to an absent drive hits many
 * of them: it is wiped, an older copy takes its place, or its newest containers are gone.
 */
import { listDerived, placeRange, skipDamaged } from "@cfs/namespace";
import type { KvState, Segment } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import { readList, readRecords } from "./segment-lists.ts";
import type { Segments } from "./segment-lists.ts";

/** Of all shards. A disk needs two seconds for them. */
const spotCount = 256;
/** The smallest fragments fill a container with so many. */
const containerFragmentsMax = 8_192;

const isListed = ({ state }: Shard): boolean => state.derived.isComplete;

export async function* allOn(shards: readonly Shard[], drive: number): Segments {
  const [listed, others] = [shards.filter(isListed), shards.filter((shard) => !isListed(shard))];
  yield* readList(listed, drive);
  yield* readRecords(others);
}

/**
 * The last fragment of each shard in the two newest containers, and some from all over the drive.
 */
export async function* spotChecksOf(shards: readonly Shard[], drive: number): Segments {
  let newest = 1;
  const listed = shards.filter(isListed);
  for (const shard of listed) newest = (await shard.turn(() => lastContainer(shard.state, drive, newest))) ?? newest;
  const read = async (shard: Shard, begin: number, end: number, limit: number): Promise<Segment[]> => {
    const page = await shard.turn(() => listDerived(shard.state, placeRange(drive, Math.max(1, begin), end), null, limit, skipDamaged));
    return (
      page?.entries
        .map(({ segment }) => segment)
        .filter(({ liveBytes }) => liveBytes > 0)
        .slice(-1) ?? []
    );
  };
  for (const shard of listed)
    for (const container of [newest - 1, newest]) yield* await read(shard, container, container + 1, containerFragmentsMax);
  const count = Math.min(spotCount, newest);
  for (let spot = 0; spot < count && listed.length > 0; spot++)
    yield* await read(listed[spot % listed.length] as Shard, Math.floor((spot * newest) / count), newest + 1, 1);
  for (const shard of shards.filter((one) => !listed.includes(one))) yield* spotsByRecords(shard, drive, spotCount / shards.length);
}

/** At least `least`. */
async function lastContainer({ derived }: KvState, drive: number, least: number): Promise<number> {
  const hasFrom = async (container: number): Promise<boolean> =>
    container < 2 ** 32 && (await derived.scan({ ...placeRange(drive, container), limit: 1 })).length > 0;
  let [last, step] = [least, 1];
  for (; await hasFrom(last + step); step *= 2) last += step;
  for (step /= 2; step >= 1; step /= 2) if (await hasFrom(last + step)) last += step;
  return last;
}

async function* spotsByRecords(shard: Shard, drive: number, count: number): Segments {
  const stride = Math.max(1, Math.floor(shard.state.usage().segments / count));
  let [newest, newestAt, seenCount] = [[] as Segment[], 0, 0];
  for await (const segment of readRecords([shard])) {
    const { container = 0 } = segment.places.find((place) => place.drive === drive) ?? {};
    if (container === 0 || segment.liveBytes === 0) continue;
    if (container >= newestAt) [newest, newestAt] = [[segment], container];
    if (seenCount++ % stride === 0) yield segment;
  }
  yield* newest;
}
