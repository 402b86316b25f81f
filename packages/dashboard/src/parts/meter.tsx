/** A share as a bar. The number stands beside it, so screen readers skip the bar. */
import type { JSX } from "preact";
import type { Tone } from "./badge.tsx";

interface MeterProps {
  readonly part: number;
  readonly whole: number;
  readonly tone?: Tone;
}

export function Meter({ part, whole, tone = "note" }: MeterProps): JSX.Element {
  return (
    <span class={`meter ${tone}`} aria-hidden="true">
      {part > 0 && whole > 0 && <span style={{ width: `${Math.min(100, (100 * part) / whole)}%` }} />}
    </span>
  );
}

export function toneOfFullness(part: number, whole: number): Tone {
  return part > 0.95 * whole ? "critical" : part > 0.85 * whole ? "warning" : "note";
}
