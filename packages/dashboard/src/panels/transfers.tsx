/** The buttons that upload and download files, and the list of what they have begun. */
import { counted, formatBytes, paceText } from "@cfs/core/format";
import { useQueryClient } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { useMay } from "../me.ts";
import { Badge } from "../parts/badge.tsx";
import type { Place } from "../parts/file-place.tsx";
import { Meter } from "../parts/meter.tsx";
import { Failure, Panel } from "../parts/panel.tsx";
import { shown } from "../text.ts";
import { forgetTransfers, isActive, startDownload, startUpload, stopTransfers, useTransfers } from "../transfers.ts";
import type { Transfer } from "../transfers.ts";

const rowsMax = 50;

export function UploadButton({ directory }: { readonly directory: string }): JSX.Element | null {
  const [input, client] = [useRef<HTMLInputElement>(null), useQueryClient()];
  if (!useMay("transferPlan")) return null;
  const onStored = (): void => void client.invalidateQueries({ queryKey: ["browseDirectory"] }).catch(reportError);
  const onChange = ({ currentTarget }: { readonly currentTarget: HTMLInputElement }): void => {
    for (const file of Array.from(currentTarget.files ?? [])) startUpload({ file, directory, onStored });
    currentTarget.value = "";
  };
  return (
    <>
      <button type="button" class="action" onClick={() => input.current?.click()}>
        Upload files
      </button>
      <input ref={input} type="file" multiple hidden onChange={onChange} />
    </>
  );
}

export function DownloadButton({ path, snapshot }: Place): JSX.Element | null {
  if (!useMay("transferPlan")) return null;
  const label = shown(`Download ${path}${snapshot === "" ? "" : ` from ${snapshot}`}`);
  return (
    <button key={label} type="button" class="action" aria-label={label} onClick={() => startDownload({ path, snapshot })}>
      Download
    </button>
  );
}

function Running({ doneBytes, totalBytes, beganMs, upload }: Transfer): JSX.Element {
  const bytesPerSecond = Math.round((1000 * doneBytes) / Math.max(1, performance.now() - beganMs));
  const pace = paceText({ doneBytes, totalBytes, bytesPerSecond, remainingMs: (1000 * (totalBytes - doneBytes)) / (bytesPerSecond || 1) });
  return (
    <>
      <Meter part={doneBytes} whole={totalBytes} />
      <small>{upload !== null && doneBytes === totalBytes ? "The servers are storing it." : pace}</small>
    </>
  );
}

function State(transfer: Transfer): JSX.Element {
  const { phase, error, upload, totalBytes, isStopping } = transfer;
  if (error !== null) return <Failure error={error} />;
  if (phase === "running") return <Running {...transfer} />;
  if (phase === "waiting") return <small>{isStopping ? "It will not begin." : "It waits."}</small>;
  if (phase === "stopped") return <small>{upload === null ? "It was stopped." : "It was stopped. Nothing is stored."}</small>;
  return (
    <div>
      <Badge tone="ok">{upload === null ? "sent to your browser" : "stored"}</Badge> {formatBytes(totalBytes)}
    </div>
  );
}

function Row({ transfer }: { readonly transfer: Transfer }): JSX.Element {
  const { name, upload, phase } = transfer;
  const replace = (): void => {
    forgetTransfers([transfer]);
    if (upload !== null) startUpload(upload, true);
  };
  return (
    <li>
      <div class="restore-status">
        <strong>{shown(upload === null ? name : `${name} to ${upload.directory}`)}</strong>
        <State {...transfer} />
      </div>
      {phase === "asking" && (
        <button type="button" class="action" aria-label={`Replace ${shown(name)}`} onClick={replace}>
          Replace it
        </button>
      )}
      {isActive(transfer) && (
        <button type="button" class="action" aria-label={`Stop ${shown(name)}`} onClick={() => stopTransfers([transfer])}>
          Stop
        </button>
      )}
    </li>
  );
}

export function TransfersPanel(): JSX.Element | null {
  const all = useTransfers();
  if (all.length === 0) return null;
  const phases = ["running", "asking", "failed", "waiting", "stopped", "done"] as const;
  const groups = phases.map((phase) => [phase, all.filter((one) => one.phase === phase)] as const).filter(([, some]) => some.length > 0);
  // With many files, those that need a look must not be among the hidden ones.
  const rows = all.length <= rowsMax ? all : groups.flatMap(([, some]) => some).slice(0, rowsMax);
  const active = all.filter(isActive);
  const aside = (
    <button type="button" class="action" onClick={() => (active.length > 0 ? stopTransfers(active) : forgetTransfers())}>
      {active.length > 0 ? "Stop all" : "Clear the list"}
    </button>
  );
  return (
    <Panel title="Uploads and downloads" aside={aside}>
      <p role="status">
        {counted(all.length, "file")}:{" "}
        {groups.map(([phase, some]) => `${some.length} ${phase === "asking" ? "waiting for your answer" : phase}`).join(", ")}
      </p>
      <ul class="restores">
        {rows.map((transfer) => (
          <Row key={transfer.key} transfer={transfer} />
        ))}
      </ul>
    </Panel>
  );
}
