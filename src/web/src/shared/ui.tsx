// Small parts of both pages: icons, badges, controls and commands to copy.

import { createElement, type ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import {
  Check, ChevronDown, ChevronFirst, ChevronLast, ChevronLeft, ChevronRight, Copy, Crown, Monitor, Moon, Pause, Play, Search, Sun,
  TriangleAlert, ZoomIn, ZoomOut, type IconNode,
} from "lucide";

const icons = {
  Check, ChevronDown, ChevronFirst, ChevronLast, ChevronLeft, ChevronRight, Copy, Crown, Monitor, Moon, Pause, Play, Search, Sun,
  TriangleAlert, ZoomIn, ZoomOut,
};

/** The lines of an icon, for an element that draws them itself. */
export const strokes = (node: IconNode) => node.map(([tag, attributes]) => createElement(tag, attributes as object));

export function Icon({ name }: { name: keyof typeof icons }) {
  return <svg class="icon" viewBox="0 0 24 24" aria-hidden="true">{strokes(icons[name])}</svg>;
}

/**
 * Copies `text`. Pages without TLS, and some browsers, allow only the older way. That needs an element in
 * `parent`, because an open dialog makes the rest of the page inert.
 */
async function copy(text: string, parent: Element) {
  try { return await navigator.clipboard.writeText(text); } catch { /* The older way remains. */ }
  const area = document.createElement("textarea");
  area.value = text;
  parent.append(area);
  area.select();
  document.execCommand("copy");
  area.remove();
}

/** A command line to copy. */
export function Command({ text }: { text: string }) {
  const [copied, setCopied] = useState(false);
  useEffect(() => {
    if (!copied) return;
    const timer = setTimeout(() => setCopied(false), 1_500);
    return () => clearTimeout(timer);
  }, [copied]);
  return (
    <div class="command">
      <code>{text}</code>
      <button type="button" class="quiet" onClick={(event) => copy(text, event.currentTarget.parentElement!).then(() => setCopied(true))}>
        <Icon name={copied ? "Check" : "Copy"} />
        <span>{copied ? "Copied" : "Copy"}</span>
      </button>
    </div>
  );
}

export type Tone = "good" | "bad" | "warn" | "plain" | "accent";

export function Badge({ tone = "plain", children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>;
}

/** A choice of one value. */
export function Choice<T extends string | number>(props: {
  label: string;
  options: readonly (readonly [T, string])[];
  value: T;
  onChange: (value: T) => void;
}) {
  return (
    <div class="choice" role="group" aria-label={props.label}>
      {props.options.map(([value, text]) => (
        <button aria-pressed={value === props.value} onClick={() => props.onChange(value)}>{text}</button>
      ))}
    </div>
  );
}

export function SearchBox(props: { label: string; value: string; onInput: (value: string) => void }) {
  return (
    <label class="search">
      <Icon name="Search" />
      <input type="search" aria-label={props.label} placeholder={props.label} value={props.value} spellcheck={false}
        autocapitalize="off" autocomplete="off" onInput={(event) => props.onInput(event.currentTarget.value)} />
    </label>
  );
}
