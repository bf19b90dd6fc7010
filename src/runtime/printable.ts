/** Control characters, and characters that change the direction of text or the end of a line. */
const unprintable = /[\u0000-\u001f\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

const escaped = (character: string): string => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;

/** Escapes what could control a terminal or imitate other lines, in a text that comes from outside. */
export const printable = (text: string): string => text.replaceAll(unprintable, escaped);

/** Cuts a text that is longer than `limit`, with a note of its length. */
export const shortened = (text: string, limit: number): string =>
  text.length <= limit ? text : `${text.slice(0, limit)}… (${text.length} characters)`;

/** Joins the lines of a text with single spaces. */
export const oneLine = (text: string): string =>
  text.replaceAll(/\s+/g, (space) => (space.includes('\n') ? ' ' : space)).trim();
