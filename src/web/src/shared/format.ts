// Numbers and times as text.

const number = new Intl.NumberFormat("en");
const clock = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const dated = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", second: "2-digit" });

export const count = (n: number) => number.format(n);

/** `1 broker`, `2 brokers`. */
export const plural = (n: number, noun: string) => `${count(n)} ${noun}${n === 1 ? "" : "s"}`;

/** The time of day. `millis` since the Unix epoch. */
export const time = (millis: number) => clock.format(millis);
export const timeAndMillis = (millis: number) =>
  `${clock.format(millis)}.${String(Math.floor(millis % 1000)).padStart(3, "0")}`;
export const date = (millis: number) => dated.format(millis);

/** A duration with at most two units: `312 ms`, `4.1 s`, `12 min`, `3 h 5 min`. */
export function duration(millis: number): string {
  if (millis < 1_000) return `${Math.max(0, Math.round(millis))} ms`;
  if (millis < 10_000) return `${Number((millis / 1_000).toFixed(1))} s`;
  if (millis < 120_000) return `${Math.round(millis / 1_000)} s`;
  const minutes = Math.floor(millis / 60_000);
  if (minutes < 60) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  if (hours < 48) return minutes % 60 ? `${hours} h ${minutes % 60} min` : `${hours} h`;
  return `${Math.floor(hours / 24)} days`;
}

/** `1, 2 and 5` */
export function list(items: (string | number)[]): string {
  const texts = items.map(String);
  return texts.length < 2 ? texts.join("") : `${texts.slice(0, -1).join(", ")} and ${texts.at(-1)}`;
}
