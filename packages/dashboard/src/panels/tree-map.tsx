/** The directories below one directory, each with an area as large as its bytes. */
import type { IndexUsageReply } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import { hierarchy, treemap } from "d3-hierarchy";
import type { JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { post, usePoll } from "../api.ts";
import { Choice } from "../parts/choice.tsx";
import { directoryLink, IndexAge, Indexed, indexPoll, useDirectory } from "../parts/indexed.tsx";
import { Meter } from "../parts/meter.tsx";
import { Empty, Panel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { percent, shown } from "../text.ts";

interface Area {
  readonly name: string;
  /** Null for what is no single directory. */
  readonly path: string | null;
  readonly bytes: number;
  readonly files: number;
  readonly children?: readonly Area[];
}

const limit = 200;
const dominantShare = 0.9;
const descentsMax = 4;
const hueCount = 6;
/** In pixels. A smaller area is too small for a finger, and the list has it. */
const sideMin = 28;
const views = [
  [true, "Map"],
  [false, "List"],
] as const;

/** `inside` is the way to the directory of the reply from that of the page; empty for that one. */
function areasOf({ directories, directoryCount, total, above }: IndexUsageReply, inside: string): Area[] {
  const areas: Area[] = directories.map(({ path, sums }) => ({
    name: (inside && `${inside}/`) + shown(path.slice(path.lastIndexOf("/") + 1)),
    path,
    bytes: sums.allocatedBytes,
    files: sums.files,
  }));
  if (above.files > 0)
    areas.push({ name: `Files in ${inside || "this directory"}`, path: null, bytes: above.allocatedBytes, files: above.files });
  if (directoryCount > directories.length) {
    const rest = (all: number, key: "bytes" | "files"): number => Math.max(0, all - areas.reduce((sum, area) => sum + area[key], 0));
    const name = counted(directoryCount - directories.length, "smaller directory", "smaller directories") + (inside && ` in ${inside}`);
    areas.push({ name, path: null, bytes: rest(total.allocatedBytes, "bytes"), files: rest(total.files, "files") });
  }
  return areas.toSorted((one, other) => other.bytes - one.bytes);
}

type Usage = IndexUsageReply & { readonly areas: readonly Area[] };

/** One directory that has nearly all would fill the map, so those in it take its place. */
async function usageOf(path: string, signal: AbortSignal, inside = "", left = descentsMax): Promise<Usage> {
  const reply = await post<IndexUsageReply>("indexUsage", { path, limit }, { signal, timeoutMs: indexPoll.timeoutMs });
  const [areas, [first]] = [areasOf(reply, inside), reply.directories];
  if (left === 0 || !first?.sums.directories || first.sums.allocatedBytes <= dominantShare * reply.total.allocatedBytes)
    return { ...reply, areas };
  const below = await usageOf(first.path, signal, areas.find((area) => area.path === first.path)?.name, left - 1);
  if (below.index.state !== "ready") return { ...reply, areas };
  const all = [...below.areas, ...areas.filter((area) => area.path !== first.path)];
  return { ...reply, areas: all.toSorted((one, other) => other.bytes - one.bytes) };
}

function TreeMap({ areas }: { readonly areas: readonly Area[] }): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  const [size, setSize] = useState<[number, number]>([0, 0]);
  useLayoutEffect(() => {
    const sizes = new ResizeObserver(([entry]) => setSize([entry?.contentRect.width ?? 0, entry?.contentRect.height ?? 0]));
    if (box.current !== null) sizes.observe(box.current);
    return () => sizes.disconnect();
  }, []);
  const root = hierarchy<Area>({ name: "", path: null, bytes: 0, files: 0, children: areas.filter(({ bytes }) => bytes > 0) });
  const tiles = treemap<Area>().size(size).paddingInner(3).round(true)(root.sum(({ bytes }) => bytes)).children ?? [];
  return (
    <div ref={box} class="tree-map">
      {tiles.map(({ data: { name, path, bytes, files }, x0, x1, y0, y1 }, index) => {
        const [width, height] = [x1 - x0, y1 - y0];
        const facts = `${formatBytes(bytes)} · ${counted(files, "file")}`;
        const style = { left: `${x0}px`, top: `${y0}px`, width: `${width}px`, height: `${height}px` };
        const label = (
          <span class={width < 40 ? "unseen" : ""}>
            <strong>{name}</strong>
            <span class={height < 50 || width < 66 ? "unseen" : ""}>{formatBytes(bytes)}</span>
            <span class={height < 70 || width < 100 ? "unseen" : ""}>{counted(files, "file")}</span>
          </span>
        );
        const shared = { class: `area ${path === null ? "" : `hue-${index % hueCount}`}`, style, title: `${name}: ${facts}` };
        if (Math.min(width, height) < sideMin) return <div {...shared} aria-hidden="true" />;
        return path === null ? (
          <div {...shared}>{label}</div>
        ) : (
          <a key={path} {...shared} href={directoryLink(path)}>
            {label}
          </a>
        );
      })}
    </div>
  );
}

function columnsOf(totalBytes: number): Column<Area>[] {
  return [
    {
      title: "Directory",
      kind: "name",
      cell: ({ name, path }) => (path === null ? <span class="soft">{name}</span> : <a href={directoryLink(path)}>{name}</a>),
      by: ({ name }) => name,
    },
    { title: "Files", kind: "number", cell: ({ files }) => formatCount(files), by: ({ files }) => files },
    { title: "Size", kind: "number", cell: ({ bytes }) => formatBytes(bytes), by: ({ bytes }) => bytes },
    { title: "Share", kind: "number", cell: ({ bytes }) => percent(bytes, totalBytes) },
    { title: "Bar", kind: "bar", isMinor: true, cell: ({ bytes }) => <Meter part={bytes} whole={totalBytes} /> },
  ];
}

export function PathPanel(): JSX.Element {
  const directory = useDirectory();
  const names = directory.split("/").filter(Boolean);
  const [last, shownDirectory] = [useRef<HTMLElement>(null), useRef(directory)];
  useLayoutEffect(() => {
    // The link that had the focus is gone.
    if (shownDirectory.current !== directory) last.current?.focus();
    shownDirectory.current = directory;
  }, [directory]);
  return (
    <div class="crumbs" role="navigation" aria-label="Directory">
      {["All files", ...names.map(shown)].map((name, depth) =>
        depth < names.length ? (
          <a href={directoryLink(`/${names.slice(0, depth).join("/")}`)}>{name}</a>
        ) : (
          <strong ref={last} tabIndex={-1}>
            {name}
          </strong>
        ),
      )}
    </div>
  );
}

export function TreeMapPanel(): JSX.Element {
  const path = useDirectory();
  const answer = usePoll<Usage>(["usage", path], (signal) => usageOf(path, signal), indexPoll);
  const [isMap, setIsMap] = useState(true);
  return (
    <Panel title="Directories" aside={<Choice label="View" options={views} value={isMap} onChoose={setIsMap} />}>
      <Indexed answer={answer}>
        {(reply) => {
          const [areas, { allocatedBytes, files }] = [reply.areas, reply.total];
          if (areas.length === 0) return <Empty title="This directory is empty">What you copy here shows within half a minute.</Empty>;
          return (
            <>
              <p class="figure">
                <strong>{formatBytes(allocatedBytes)}</strong> in {counted(files, "file")}
              </p>
              {isMap && areas.some(({ bytes }) => bytes > 0) ? (
                <TreeMap areas={areas} />
              ) : (
                <Table label="Sizes of directories" columns={columnsOf(allocatedBytes)} rows={areas} />
              )}
              <IndexAge index={reply.index} />
            </>
          );
        }}
      </Indexed>
    </Panel>
  );
}
