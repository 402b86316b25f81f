/** The buckets of the S3 API, with their main settings. */
import type { Bucket, BucketSettings } from "@cfs/api";
import { counted } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { BucketActions, BucketCreateAction } from "../actions/buckets.tsx";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { placeLink } from "../parts/file-place.tsx";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown, userName, withTenant } from "../text.ts";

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

export function BucketsPanel(): JSX.Element {
  const { answer, paging } = useServedPage("bucketList", {}, { everyMs: 10_000 });
  const actions = useActionColumn<Bucket>(["bucketSet", "bucketDelete"], (bucket) => <BucketActions {...bucket} />);
  const empty = <Empty title="There is no bucket" command="cfs admin bucket create --help" />;
  return (
    <LoadedPanel title="Buckets" aside={answer.data && <BucketCreateAction roots={answer.data.roots} />} answer={answer}>
      {({ buckets }) => (
        <Table
          label="List of buckets"
          columns={[...columns, ...actions]}
          rows={buckets}
          keyOf={({ tenant, root, name }) => `${tenant} ${root} ${name}`}
          paging={paging}
          empty={empty}
        />
      )}
    </LoadedPanel>
  );
}
