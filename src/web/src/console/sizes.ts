// Numbers of bytes and rates, as people read and type them.

const PREFIXES = "KMGTP";

/** The cluster refuses a lower throttle, in bytes per second. */
const RATE_MIN = 1_024;

/** `1.5 MiB`, as the commands print it. With a `base` of 1,000, it is `1.6 MB`. */
export function bytes(n: number, base = 1_024): string {
  const power = [...PREFIXES].filter((_, i) => n >= base ** (i + 1)).length;
  return power ? `${Number((n / base ** power).toFixed(1))} ${PREFIXES[power - 1]}${base === 1_024 ? "i" : ""}B` : `${n} B`;
}

/** A rate that `parseRate` reads back exactly. */
export const exactRate = (n: number): string => [bytes(n, 1_000), bytes(n)].find((text) => parseRate(text) === n) ?? `${n} B`;

/** Bytes per second from a text such as `50MB` or `1.5 GiB/s`. 0 means no throttle, and `null` is for any other text. */
export function parseRate(text: string): number | null {
  if (/^\s*(none|0)?\s*$/i.test(text)) return 0;
  const [, number, prefix = " ", suffix = ""] = /^(\d+(?:\.\d+)?)\s*(?:([kmgt])(i?b?)|b)?(?:\/s)?$/i.exec(text.trim()) ?? [];
  // As on the command line, `50M` means `50MiB`.
  const rate = Math.round(Number(number) * (suffix.toLowerCase() === "b" ? 1_000 : 1_024) ** (PREFIXES.indexOf(prefix.toUpperCase()) + 1));
  return Number.isSafeInteger(rate) && rate >= RATE_MIN ? rate : null;
}

export const rateFault = (text: string): string | null =>
  (parseRate(text) === null ? "write a rate of at least 1 KiB with its unit, such as 50MB. Leave it empty for no throttle." : null);
