/** A state in a word. Its colour never carries the meaning alone. */
import type { ComponentChildren, JSX } from "preact";

export type Tone = "ok" | "note" | "warning" | "critical" | "plain";

export function Badge({ tone, children }: { readonly tone: Tone; readonly children: ComponentChildren }): JSX.Element {
  return <span class={`badge ${tone}`}>{children}</span>;
}
