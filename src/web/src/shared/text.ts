// Text that users chose, such as a host name or a config value, made safe to put into a sentence.

/** Characters without a shape: controls, changes of the direction, and separators of lines. */
const SHAPELESS = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}\p{Cs}]/gu;

const hex = (code: number): string => code.toString(16).padStart(4, "0");

/**
 * `text` with each shapeless character spelled out, as in `‹U+202E›`. Letters of a right-to-left script also
 * reorder the numbers and punctuation beside them. So any text beyond ASCII is isolated (UAX #9).
 */
export function plain(text: string): string {
  const shown = text.replace(SHAPELESS, (character) => `‹U+${hex(character.codePointAt(0)!).toUpperCase()}›`);
  return /[^ -~‹›]/.test(shown) ? `\u2066${shown}\u2069` : shown;
}

/** JSON in ASCII. It has the same value, and means the same in a page, a clipboard and a terminal. */
export function asciiJson(value: unknown, indent?: number): string {
  return JSON.stringify(value, null, indent).replace(/[^\n -~]/g, (unit) => `\\u${hex(unit.charCodeAt(0))}`);
}
