/** Long work of the tier that somebody watches and can stop. */

export interface Job {
  readonly signal: AbortSignal;
  readonly progress: { phase: string; doneBytes: number; totalBytes: number; fileCount: number; readonly findings: string[] };
}

export function newProgress(): Job["progress"] {
  return { phase: "", doneBytes: 0, totalBytes: 0, fileCount: 0, findings: [] };
}

export function beginPhase({ progress }: Job, phase: string, totalBytes: number): void {
  Object.assign(progress, { phase, doneBytes: 0, totalBytes });
}
