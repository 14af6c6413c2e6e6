// A description of the thing under the pointer. An element has it in `data-tip`: the first line is the title.
//
// Everything that a tip says is also in a table, for readers without a pointer.

import { signal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";

const shown = signal<{ x: number; y: number; text: string } | null>(null);

/** Shows `text` beside the pointer. By default, the text of the element under the pointer. */
export function point(event: PointerEvent, text = (event.target as Element).closest("[data-tip]")?.getAttribute("data-tip")) {
  shown.value = text && event.pointerType !== "touch" ? { x: event.clientX, y: event.clientY, text } : null;
}

export const unpoint = () => { shown.value = null; };

export function Tip() {
  const box = useRef<HTMLDivElement>(null);
  const tip = shown.value;
  useLayoutEffect(() => {
    if (!tip) return;
    const { offsetWidth: width, offsetHeight: height, style } = box.current!;
    style.left = `${Math.max(8, Math.min(tip.x + 14, innerWidth - width - 8))}px`;
    style.top = `${tip.y + 18 + height > innerHeight ? tip.y - height - 10 : tip.y + 18}px`;
  }, [tip]);
  if (!tip) return null;
  const [title, ...lines] = tip.text.split("\n");
  return <div class="tip" ref={box} aria-hidden="true"><b>{title}</b>{lines.join("\n")}</div>;
}
