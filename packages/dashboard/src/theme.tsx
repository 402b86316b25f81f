/** Light or dark: as the system says, until the visitor chooses the other one. */
import type { JSX } from "preact";
import { Icon } from "./parts/icon.tsx";

const key = "cfs-theme";

export function applyTheme(): void {
  document.documentElement.style.colorScheme = localStorage.getItem(key) ?? "";
}

function switchTheme(): void {
  if (localStorage.getItem(key) !== null) localStorage.removeItem(key);
  else localStorage.setItem(key, matchMedia("(prefers-color-scheme: dark)").matches ? "light" : "dark");
  applyTheme();
}

export function ThemeButton(): JSX.Element {
  return (
    <button type="button" class="quiet" onClick={switchTheme}>
      <Icon name="theme" />
      <span class="label">Light or dark</span>
    </button>
  );
}
