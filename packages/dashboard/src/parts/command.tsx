/** A command for a terminal. */
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { withServers } from "../command-servers.ts";
import { shown } from "../text.ts";
import { Icon } from "./icon.tsx";

interface CommandProps {
  /** Several run one after the other. */
  readonly text: string | readonly string[];
  /** For another text to copy, such as a key. */
  readonly what?: string;
}

export function Command({ text, what = "command" }: CommandProps): JSX.Element {
  const line = shown([text].flat().map(withServers).join(" && "));
  const [result, setResult] = useState("");
  useEffect(() => {
    const timer = setTimeout(() => setResult(""), 2_000);
    return () => clearTimeout(timer);
  }, [result]);
  const copy = (): void => {
    navigator.clipboard.writeText(line).then(
      () => setResult("Copied"),
      () => setResult("Not copied"),
    );
  };
  return (
    <div class="command">
      <code>{line}</code>
      <span role="status">{result}</span>
      <button type="button" class="quiet" onClick={copy} aria-label={`Copy the ${what}`}>
        <Icon name="copy" />
      </button>
    </div>
  );
}
