/** The progress of data that moves. It all comes from the status, so a reload loses nothing. */
import type { PreviewReply, StatusReply } from "@cfs/api";
import { counted, formatBytes, formatCount } from "@cfs/core/format";
import type { ComponentChildren, JSX } from "preact";
import { useId } from "preact/hooks";
import { detailsOf, post, usePoll } from "../api.ts";
import { Meter } from "../parts/meter.tsx";
import { Loaded } from "../parts/panel.tsx";
import { duration, percent } from "../text.ts";

export interface Move {
  readonly title: string;
  readonly text: string;
  readonly share?: readonly [done: number, all: number];
  /** Missing for what concerns all servers. */
  readonly node?: number;
  readonly isDrained?: boolean;
}

export function moveText({ moveBytes, driveCount, freeBytes }: PreviewReply): string {
  if (moveBytes === 0) return "It holds no fragments of files.";
  return `${formatBytes(moveBytes)} go to the other ${counted(driveCount, "drive")}, with ${formatBytes(freeBytes)} free.`;
}

export function movesOf(status: StatusReply): Move[] {
  const { healing = null, drains = [], repair } = detailsOf(status);
  const moves: Move[] = [];
  if (healing !== null) {
    const { doneBytes, totalBytes, bytesPerSecond, remainingMs } = healing;
    const pace = remainingMs === null ? "" : `, ${formatBytes(bytesPerSecond)}/s, about ${duration(remainingMs)} left`;
    const text = `${formatBytes(doneBytes)} of ${formatBytes(totalBytes)}${pace}`;
    moves.push({ title: "Data is rebuilt or moved", text, share: [doneBytes, totalBytes] });
  }
  for (const { node, remainingBytes, hasVotes, isSafe } of drains) {
    const left = `${formatBytes(remainingBytes)} left${hasVotes ? ", and it still votes" : ""}. Do not switch it off yet.`;
    const title = `Server ${node} ${isSafe ? "is drained" : "drains"}`;
    moves.push({ title, text: isSafe ? "You can switch it off, and remove it." : left, node, isDrained: isSafe });
  }
  for (const { driveId, node, kind, remainingFragments: left, totalFragments: all } of repair?.moves ?? []) {
    const title = `Drive ${driveId.slice(0, 8)} of server ${node} is being ${kind === "remove" ? "removed" : "replaced"}`;
    moves.push({ title, text: `${formatCount(left)} of ${counted(all, "fragment")} left`, share: [all - left, all], node });
  }
  const stuckCount = repair?.queued === 0 ? repair.unplaced + repair.problems.length : 0;
  if (moves.length > 0 && stuckCount > 0)
    moves.push({
      title: "Some data cannot follow",
      text: `${counted(stuckCount, "fragment")} cannot be rebuilt now. The overview says why.`,
    });
  return moves;
}

export function MoveRow({
  move: { title, text, share },
  children,
}: {
  readonly move: Move;
  readonly children?: ComponentChildren;
}): JSX.Element {
  return (
    <div class="move">
      <div class="head">
        <strong>{title}</strong>
        {share !== undefined && <span>{percent(...share)}</span>}
        {children}
      </div>
      {share !== undefined && <Meter part={share[0]} whole={share[1]} />}
      <small>{text}</small>
    </div>
  );
}

/** Follows the moves of these servers, and says `done` when none is left. */
export function Following({ nodes, done }: { readonly nodes: readonly number[]; readonly done: string }): JSX.Element {
  // The status that the panels share may be older than the change, and would look like its end.
  const answer = usePoll([useId()], (signal) => post<StatusReply>("status", {}, { signal }), { everyMs: 2_000 });
  return (
    <Loaded answer={answer}>
      {(status) => {
        const moves = movesOf(status).filter(({ node }) => node === undefined || nodes.includes(node));
        if (moves.every(({ node }) => node === undefined) && detailsOf(status).protection?.isCurrent !== false) return <p>{done}</p>;
        return (
          <>
            <div class="form" aria-live="off">
              {moves.map((move) => (
                <MoveRow key={move.title} move={move} />
              ))}
            </div>
            <p>You can close this dialog. The servers go on, and the page Servers shows how far they are.</p>
          </>
        );
      }}
    </Loaded>
  );
}
