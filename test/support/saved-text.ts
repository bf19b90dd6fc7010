const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le');
const crlf = (text: string): string => text.replaceAll('\n', '\r\n');

/** The bytes of one text as editors and shells save it. */
export const savedForms = (text: string): [form: string, bytes: Buffer][] => [
  ['UTF-8', Buffer.from(text)],
  ['UTF-8 with a byte order mark and CRLF', Buffer.from(`\ufeff${crlf(text)}`)],
  ['CR', Buffer.from(text.replaceAll('\n', '\r'))],
  ['no final newline', Buffer.from(text.trimEnd())],
  ['UTF-16LE with a byte order mark and CRLF', utf16(`\ufeff${crlf(text)}`)],
  ['UTF-16BE with a byte order mark', utf16(`\ufeff${text}`).swap16()],
  ['UTF-16LE', utf16(text)],
  ['UTF-16BE', utf16(text).swap16()],
];

/** For the characters up to U+00FF that the tests use, Windows-1252 equals Latin-1. */
export const windows1252 = (text: string): Buffer => Buffer.from(text, 'latin1');
