/** One directory or file, now or in a snapshot. */
import type { BrowseDirectoryReply, BrowsedEntry, IndexUsageReply } from "@cfs/api";
import { formatBytes } from "@cfs/core/format";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { RestoreAction } from "../actions/restore.tsx";
import { SnapshotCreateAction } from "../actions/snapshots.tsx";
import { post, usePoll } from "../api.ts";
import { useMay } from "../me.ts";
import { Badge } from "../parts/badge.tsx";
import { FileLink, pathIn, placeLink, sizeText, useListing, usePlace } from "../parts/file-place.tsx";
import { indexPoll } from "../parts/indexed.tsx";
import type { Paging } from "../parts/paging.ts";
import { useServedPage } from "../parts/paging.ts";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown, userName } from "../text.ts";
import { DownloadButton, UploadButton } from "./transfers.tsx";

const isDirectory = ({ facts }: BrowsedEntry): boolean => facts.kind === "directory";
const isOfGateway = (path: string): boolean => path.split("/").includes(".cfs-s3");

export function FilePathPanel(): JSX.Element {
  const { snapshot } = usePlace();
  const { route } = useLocation();
  const { data } = useListing();
  const { path = "", top = "/" } = data ?? {};
  const [typed, setTyped] = useState("");
  const last = useRef<HTMLElement>(null);
  const shownPath = useRef(path);
  useLayoutEffect(() => {
    // The link that had the focus is gone.
    if (shownPath.current !== path && shownPath.current !== "") last.current?.focus();
    shownPath.current = path;
  }, [path]);
  const names = (path.startsWith(top) ? path.slice(top.length) : "").split("/").filter(Boolean);
  const go = (event: Event): void => {
    event.preventDefault();
    route(placeLink({ path: typed.startsWith("/") ? typed : pathIn(path, typed), snapshot }));
    setTyped("");
  };
  return (
    <div class="file-bar whole">
      <div class="crumbs" role="navigation" aria-label="Directory">
        {[top === "/" ? "All files" : top, ...names].map((name, depth) =>
          depth < names.length || data === undefined ? (
            <a href={placeLink(data === undefined ? {} : { path: names.slice(0, depth).reduce(pathIn, top), snapshot })}>{shown(name)}</a>
          ) : (
            <strong ref={last} tabIndex={-1}>
              {shown(name)}
            </strong>
          ),
        )}
      </div>
      <form class="field" onSubmit={go}>
        <input
          aria-label="Go to a name or path"
          placeholder="Go to a name or path"
          autocapitalize="off"
          spellcheck={false}
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
        <button type="submit">Go</button>
      </form>
    </div>
  );
}

/** By path. The list does not wait for the index, and works without it. */
function useTreeSizes(path: string, isWanted: boolean): ReadonlyMap<string, number> {
  const mayAsk = useMay("indexUsage") && isWanted;
  const ask = async (signal: AbortSignal): Promise<IndexUsageReply | null> =>
    mayAsk ? post("indexUsage", { path, limit: 1_000 }, { signal, timeoutMs: indexPoll.timeoutMs }) : null;
  const { data } = usePoll(["tree sizes", path, mayAsk], ask, {
    everyMs: (reply) => (reply && !["ready", "off"].includes(reply.index.state) ? 2_000 : 30_000),
  });
  return new Map(mayAsk ? data?.directories.map((one) => [one.path, one.sums.sizeBytes]) : []);
}

function columnsOf(directory: string, snapshot: string, sizes: ReadonlyMap<string, number>, mayRead: boolean): Column<BrowsedEntry>[] {
  const pathOf = ({ name }: BrowsedEntry): string => pathIn(directory, name);
  const bytesOf = (row: BrowsedEntry): number => (row.facts.kind === "file" ? row.facts.sizeBytes : (sizes.get(pathOf(row)) ?? 0));
  const actions: Column<BrowsedEntry> = {
    title: "Action",
    kind: "number",
    cell: (row) => (
      <div class="actions">
        {row.facts.kind === "file" && <DownloadButton path={pathOf(row)} snapshot={snapshot} />}
        {snapshot !== "" && <RestoreAction request={{ snapshot, path: pathOf(row) }} path={pathOf(row)} />}
      </div>
    ),
  };
  return [
    {
      title: "Name",
      order: "name",
      kind: "name",
      cell: (row) => (
        <>
          <FileLink kind={row.facts.kind} name={row.name} path={pathOf(row)} snapshot={snapshot} />{" "}
          {row.isGone && <Badge tone="warning">gone now</Badge>}
        </>
      ),
    },
    {
      title: "Size",
      order: "-size",
      kind: "number",
      cell: (row) => (sizes.has(pathOf(row)) ? `about ${formatBytes(bytesOf(row))}` : sizeText(row.facts)),
    },
    { title: "Owner", order: "owner", isMinor: true, cell: ({ facts }) => userName(facts.uid) },
    { title: "Modified", order: "-modified", isMinor: true, cell: ({ facts }) => moment(facts.modifiedMs) },
    ...(snapshot === "" && !mayRead ? [] : [actions]),
  ];
}

function Listing({ path, facts, entries, paging }: BrowseDirectoryReply & { readonly paging: Paging }): JSX.Element {
  const { snapshot } = usePlace();
  const sizes = useTreeSizes(path, snapshot === "" && entries.some(isDirectory));
  const mayRead = useMay("transferPlan");
  if (facts === null)
    return (
      <Empty title={snapshot === "" ? "Nothing has this path now" : "The snapshot does not have this path"}>
        Under Versions you find what can come back.
      </Empty>
    );
  return (
    <>
      <p class="figure">
        <strong>{sizeText(facts)}</strong> owner {userName(facts.uid)}, group {facts.gid}, mode {facts.mode.toString(8)}, modified{" "}
        {moment(facts.modifiedMs)}
      </p>
      {isOfGateway(path) && (
        <p>The S3 gateway keeps the old versions and unfinished uploads of a bucket here. Use an S3 client for them.</p>
      )}
      {facts.kind === "directory" && (
        <Table
          key={`${path} ${snapshot}`}
          label="Entries"
          columns={columnsOf(path, snapshot, sizes, mayRead)}
          rows={entries}
          paging={paging}
          empty={null}
        />
      )}
      {sizes.size > 0 && <small>The sizes of directories are estimates from the index, which follows changes with a delay.</small>}
    </>
  );
}

export function FilesPanel(): JSX.Element {
  const { snapshot } = usePlace();
  const { answer, paging } = useServedPage("browseDirectory", usePlace(), { everyMs: 10_000 });
  const { path = "", facts = null } = answer.data ?? {};
  const aside = (
    <div class="file-bar">
      {snapshot !== "" && <a href={placeLink({ path })}>Back to the present</a>}
      {snapshot !== "" && facts !== null && <RestoreAction request={{ snapshot, path }} path={path} />}
      {facts?.kind === "file" && <DownloadButton path={path} snapshot={snapshot} />}
      {snapshot === "" && facts?.kind === "directory" && !answer.isPlaceholderData && !isOfGateway(path) && (
        <UploadButton directory={path} />
      )}
      {snapshot === "" && facts?.kind === "directory" && <SnapshotCreateAction path={path} />}
    </div>
  );
  return (
    <LoadedPanel title={snapshot === "" ? "Present files" : `In the snapshot ${shown(snapshot)}`} aside={aside} answer={answer}>
      {(reply) => <Listing {...reply} paging={paging} />}
    </LoadedPanel>
  );
}
