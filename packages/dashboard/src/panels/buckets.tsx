/** The buckets of the S3 API, with their main settings. */
import type { Bucket, BucketSettings, BucketSizesReply } from "@cfs/api";
import { counted, formatBytes } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { BucketActions, BucketCreateAction } from "../actions/buckets.tsx";
import { post, usePoll } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { placeLink } from "../parts/file-place.tsx";
import { indexPoll } from "../parts/indexed.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { sentence, shown, userName, withTenant } from "../text.ts";

function expiryOf({ hasCustomRules, expireDays, expireVersionsDays }: BucketSettings): string {
  const parts = [
    expireDays > 0 && `objects after ${counted(expireDays, "day")}`,
    expireVersionsDays > 0 && `versions after ${counted(expireVersionsDays, "day")}`,
  ];
  return hasCustomRules ? "custom" : parts.filter(Boolean).join(", ") || "never";
}

function settingColumn(title: string, cell: (settings: BucketSettings) => ComponentChildren): Column<Bucket> {
  return { title, isMinor: true, cell: ({ settings }) => (settings === null ? "unknown" : cell(settings)) };
}

const columns: readonly Column<Bucket>[] = [
  {
    title: "Bucket",
    kind: "name",
    order: "name",
    cell: (bucket) => (
      <>
        <a class="file-link" href={placeLink({ path: bucket.path })}>
          {withTenant(bucket)}
        </a>{" "}
        <small class="below">{shown(bucket.path)}</small>
      </>
    ),
  },
  { title: "Owner", isMinor: true, cell: ({ uid }) => userName(uid) },
  { ...settingColumn("Access", ({ access }) => <Badge tone={access === "private" ? "plain" : "warning"}>{access}</Badge>), isMinor: false },
  settingColumn("Versioning", ({ versioning, hasObjectLock }) => (hasObjectLock ? "object lock" : versioning.toLowerCase())),
  settingColumn("Expiry", expiryOf),
];

const keyOf = ({ tenant, root, name }: Pick<Bucket, "tenant" | "root" | "name">): string => `${tenant} ${root} ${name}`;

interface Sizes {
  readonly indexState: string;
  readonly bytesByKey: ReadonlyMap<string, number>;
}

async function askSizes(buckets: readonly Bucket[], signal: AbortSignal): Promise<Sizes> {
  const bytesByKey = new Map<string, number>();
  let indexState = "ready";
  for (const { tenant, root } of new Map(buckets.map((one) => [keyOf({ ...one, name: "" }), one])).values()) {
    const names = buckets.filter((one) => one.tenant === tenant && one.root === root).map(({ name }) => name);
    const reply = await post<BucketSizesReply>("bucketSizes", { tenant, root, names }, { signal, timeoutMs: indexPoll.timeoutMs });
    indexState = reply.indexState;
    for (const { name, sizeBytes } of reply.sizes) bytesByKey.set(keyOf({ tenant, root, name }), sizeBytes);
  }
  return { indexState, bytesByKey };
}

const usualNote = "Sizes include old versions and unfinished uploads. They come from the index, which follows changes with a delay.";
const noteByState: Readonly<Record<string, string>> = {
  off: "Sizes need the index, and the server runs with --no-index.",
  failed: "Sizes need the index, which has failed. The command cfs admin index status says why.",
};

/** The list does not wait for the index, and works without it. */
function useSizeColumn(buckets: readonly Bucket[]): readonly [column: Column<Bucket>, note: string] {
  const { data, error } = usePoll(["bucket sizes", buckets.map(keyOf)], (signal) => askSizes(buckets, signal), {
    everyMs: (sizes) => (sizes?.indexState === "off" || sizes?.bytesByKey.size === buckets.length ? 15_000 : 3_000),
  });
  const isUnknown = error !== null || data?.indexState === "off" || data?.indexState === "failed";
  const cell = (bucket: Bucket): string => {
    const sizeBytes = data?.bytesByKey.get(keyOf(bucket));
    return isUnknown ? "unknown" : sizeBytes === undefined ? "not counted yet" : formatBytes(sizeBytes);
  };
  const note = error === null ? (noteByState[data?.indexState ?? ""] ?? usualNote) : `The sizes are not known. ${sentence(error.message)}`;
  return [{ title: "Size", kind: "number", cell }, note];
}

export function BucketsPanel(): JSX.Element {
  const { answer, paging } = useServedPage("bucketList", {}, { everyMs: 10_000 });
  const actions = useActionColumn<Bucket>(["bucketSet", "bucketDelete"], (bucket) => <BucketActions {...bucket} />);
  const [size, note] = useSizeColumn(answer.data?.buckets ?? []);
  const empty = <Empty title="There is no bucket" command="cfs admin bucket create --help" />;
  return (
    <LoadedPanel title="Buckets" aside={answer.data && <BucketCreateAction roots={answer.data.roots} />} answer={answer}>
      {({ buckets }) => (
        <>
          <Table
            label="List of buckets"
            columns={[...columns.toSpliced(1, 0, size), ...actions]}
            rows={buckets}
            keyOf={keyOf}
            paging={paging}
            empty={empty}
          />
          {buckets.length > 0 && <small>{note}</small>}
        </>
      )}
    </LoadedPanel>
  );
}
