// The choice between the light and the dark theme. By default, the system decides.

import { signal, useSignalEffect } from "@preact/signals";
import { Icon } from "./ui";

const themes = ["auto", "light", "dark"] as const;
const theme = signal<string>(stored() ?? "auto");

/** The stored theme. A browser may forbid the storage. */
function stored(): string | null {
  try { return localStorage.getItem("theme"); } catch { return null; }
}

export function ThemeButton() {
  useSignalEffect(() => {
    document.documentElement.dataset.theme = theme.value;
    try { localStorage.setItem("theme", theme.value); } catch { /* The choice lasts until the page is closed. */ }
  });
  const next = themes[(themes.indexOf(theme.value as typeof themes[number]) + 1) % themes.length]!;
  return (
    <button class="quiet theme" aria-label={`Theme: ${theme.value}. Change it to ${next}`} title={`Theme: ${theme.value}`} onClick={() => { theme.value = next; }}>
      <Icon name={theme.value === "dark" ? "Moon" : theme.value === "light" ? "Sun" : "Monitor"} />
    </button>
  );
}
