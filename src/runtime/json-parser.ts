import { noBreakSpace, notUnicode } from './text.js';

/** A JSON value with the line on which it begins. */
export interface JsonNode {
  readonly value: unknown;
  readonly line: number;
  /** By field name or array index. */
  readonly children?: ReadonlyMap<PropertyKey, JsonNode>;
  /** The value is an element of the split field of a result that follows. */
  readonly isInField?: boolean;
}

const pathText = (path: readonly PropertyKey[]): string =>
  path
    .map((part) =>
      typeof part === 'string' && /^[\w$]+$/.test(part) ? `.${part}` : `[${JSON.stringify(part)}]`,
    )
    .join('')
    .replace(/^\./, '');

/** A mistake in a JSON text. The parser quotes no values, which could be secrets. */
export class JsonError extends Error {
  /** The field and the cause. */
  readonly problem: string;

  constructor(
    readonly line: number,
    path: readonly PropertyKey[],
    cause: string,
  ) {
    const problem = path.length === 0 ? cause : `${pathText(path)}: ${cause}`;
    super(`line ${line}: ${problem}`);
    this.name = 'JsonError';
    this.problem = problem;
  }
}

/** The line of the value at a path. For a missing value, that of its parent. */
export const lineAt = (root: JsonNode, path: readonly PropertyKey[]): number =>
  path.reduce((node: JsonNode, part) => node.children?.get(part) ?? node, root).line;

/** An object or array that is not closed yet. */
interface Container {
  readonly closer: '}' | ']';
  readonly line: number;
  /** Undefined for an array whose elements are yielded one by one. */
  readonly children: Map<PropertyKey, JsonNode> | undefined;
  /** The name or index of the member that is being read. */
  member: string | number | undefined;
}

const expectations = {
  value: 'a JSON value',
  name: 'a field name in double quotes',
  colon: '":"',
  comma: '","',
};

/** These bound the memory of one result. */
export interface JsonLimits {
  readonly length: number;
  readonly values: number;
  readonly depth: number;
}

const noLimits: JsonLimits = { length: Infinity, values: Infinity, depth: Infinity };

/** Those of the data that a command reads. The length has room for the base64 of the largest value that a cluster can store. */
export const jsonLimits: JsonLimits = { length: 16 * 2 ** 20, values: 250_000, depth: 64 };

/** Tools of Windows leave byte order marks and Ctrl-Z where they join files. */
const ignored = new Set([' ', '\t', '\ufeff', '\x1a']);
const literal = /true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?/y;

/**
 * Parses a sequence of JSON values line by line. Unlike `JSON.parse`, it reports the line and the field of a mistake, and rejects
 * repeated fields and strings that are not Unicode.
 */
export class JsonParser {
  readonly #open: Container[] = [];
  #expected: keyof typeof expectations = 'value';
  #mayClose = false;
  #line = 1;
  /** The characters and the values that were read since the last result. */
  #heldLength = 0;
  #heldValues = 0;

  /**
   * @param splitsArrays yields the elements of an outermost array instead of the array
   * @param splitField if a result has an array in this field, its elements are yielded first, and the result has an empty array
   */
  constructor(
    private readonly limits: JsonLimits,
    private readonly splitsArrays = false,
    private readonly splitField?: string,
  ) {}

  /** The line that is being read. */
  get line(): number {
    return this.#line;
  }

  /** Yields the values that the next line completes. A part of a line must end between tokens. @throws JsonError */
  *push(text: string, endsLine = true): Generator<JsonNode> {
    for (let start = 0; start < text.length;) {
      const token = this.#tokenAt(text, start);
      start += token.length;
      const node = ignored.has(token) ? undefined : this.#take(token);
      if (node === undefined || !this.#attach(node)) continue;
      this.#heldLength = 0;
      this.#heldValues = 0;
      yield this.#path().length === 0 ? node : { ...node, isInField: true };
    }
    if (endsLine) this.#line += 1;
  }

  /** @throws JsonError if a value is incomplete */
  end(): void {
    const container = this.#open.at(-1);
    if (container !== undefined)
      throw new JsonError(container.line, [], `the text ends without the closing "${container.closer}"`);
  }

  #tokenAt(text: string, start: number): string {
    if (text[start] !== '"') {
      literal.lastIndex = start;
      return literal.exec(text)?.[0] ?? text.charAt(start);
    }
    for (let end = start + 1; end < text.length; end += text[end] === '\\' ? 2 : 1)
      if (text[end] === '"') return text.slice(start, end + 1);
    throw this.#error('the string has no closing quote');
  }

  /** Returns the value that a token completes. */
  #take(token: string): JsonNode | undefined {
    this.#heldLength += token.length;
    if (this.#heldLength > this.limits.length) throw this.#exceeded(`${this.limits.length / 2 ** 20} MiB`);
    const container = this.#open.at(-1);
    if (this.#mayClose && token === container?.closer) return this.#close(container);
    if (this.#expected === 'value' || container === undefined) return this.#beginValue(token);
    if (this.#expected === 'name' && token.startsWith('"')) {
      container.member = this.#stringOf(token);
      if (container.children?.has(container.member)) throw this.#error('the field occurs twice');
      this.#expect('colon');
    } else if (this.#expected === 'colon' && token === ':') this.#expect('value');
    else if (this.#expected === 'comma' && token === ',') this.#beginMember(container, false);
    else throw this.#unexpected(token);
    return undefined;
  }

  #beginValue(token: string): JsonNode | undefined {
    const line = this.#line;
    this.#heldValues += 1;
    if (this.#heldValues > this.limits.values) throw this.#exceeded(`${this.limits.values} values`);
    if (token.startsWith('"')) return { value: this.#stringOf(token), line };
    if (token.length > 1 || /\d/.test(token)) return { value: JSON.parse(token), line };
    if (token !== '{' && token !== '[') throw this.#unexpected(token);
    if (this.#open.length === this.limits.depth) throw this.#exceeded(`${this.limits.depth} levels`);
    const isSplit = token === '[' && this.#isAtSplitArray();
    const children = isSplit ? undefined : new Map<PropertyKey, JsonNode>();
    const container: Container = { closer: token === '{' ? '}' : ']', line, children, member: undefined };
    this.#open.push(container);
    this.#beginMember(container, true);
    return undefined;
  }

  #isAtSplitArray(): boolean {
    const container = this.#open.at(-1);
    if (container === undefined) return this.splitsArrays;
    return this.splitField !== undefined && container.member === this.splitField && this.#path().length === 1;
  }

  #beginMember(container: Container, isFirst: boolean): void {
    if (container.closer === ']') container.member = container.children?.size;
    this.#expect(container.closer === ']' ? 'value' : 'name', isFirst);
  }

  #close({ closer, line, children }: Container): JsonNode | undefined {
    this.#open.pop();
    this.#expect('value');
    if (children === undefined) return this.#open.length === 0 ? undefined : { value: [], line };
    const members = Array.from(children, ([name, { value }]) => [name, value] as const);
    const value = closer === ']' ? members.map(([, element]) => element) : Object.fromEntries(members);
    return { value, line, children };
  }

  /** Adds a value to its container. Returns whether it is a result instead. */
  #attach(node: JsonNode): boolean {
    const container = this.#open.at(-1);
    if (container === undefined) return true;
    this.#expect('comma', true);
    if (container.member === undefined) return true;
    container.children?.set(container.member, node);
    container.member = undefined;
    return false;
  }

  #expect(expected: keyof typeof expectations, mayClose = false): void {
    this.#expected = expected;
    this.#mayClose = mayClose;
  }

  #stringOf(token: string): string {
    let text: string;
    try {
      text = String(JSON.parse(token));
    } catch {
      throw this.#error('the string has a control character or a backslash that is not escaped');
    }
    if (!text.isWellFormed()) throw this.#error(notUnicode);
    return text;
  }

  #unexpected(token: string): JsonError {
    if (token === '\0' || !token.isWellFormed()) return this.#error(notUnicode);
    if (token === '\u00a0') return this.#error(noBreakSpace);
    if (token === '/' || token === '#') return this.#error('JSON does not allow comments');
    const container = this.#open.at(-1);
    const expected = `expected ${expectations[this.#expected]}`;
    if (container === undefined) return this.#error(expected);
    const { closer, line } = container;
    if (!this.#mayClose) return this.#error(token === closer ? `${expected} before "${closer}"` : expected);
    const opening = line === this.#line ? '' : ` for the bracket on line ${line}`;
    return this.#error(`${expected} or "${closer}"${opening}`);
  }

  /** Names no field, because the path can be as long as the text. */
  #exceeded(limit: string): JsonError {
    return new JsonError(this.#line, [], `the JSON exceeds the limit of ${limit}`);
  }

  #path(): (string | number)[] {
    return this.#open.flatMap(({ member }) => member ?? []);
  }

  #error(cause: string): JsonError {
    return new JsonError(this.#line, this.#path(), cause);
  }
}

/** Parses a text with exactly one value. @throws JsonError */
export function parseJson(text: string, limits = noLimits): JsonNode {
  const parser = new JsonParser(limits);
  const lines = text.matchAll(/([^\r\n]*)(?:\r\n?|\n|$)/g);
  const [first, second] = lines.flatMap(([, line = '']) => parser.push(line));
  if (second !== undefined) throw new JsonError(second.line, [], 'expected only one JSON value');
  parser.end();
  if (first === undefined) throw new JsonError(1, [], 'the text is empty');
  return first;
}
