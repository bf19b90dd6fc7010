/** Decides which fields of a condition count, and whether they can hold together. */

const fields = ['exists', 'value', 'revision', 'createRevision', 'version'] as const;

type Field = (typeof fields)[number];
type Fields = Readonly<Partial<Record<Field | 'operator' | 'bytes', unknown>>>;

export const isGiven = (value: unknown): boolean => value !== undefined && value !== null;

/** An entry has all three numbers without asking for their comparison. Its value counts, or the revision of a copy that lacks that. */
export function comparedFields(condition: Fields): Field[] {
  const given = fields.filter((field) => isGiven(condition[field]));
  if (condition.bytes === undefined) return given;
  return given.filter((field, index) => index === 0 || field === 'value');
}

/** Describes fields that no key can satisfy together, and an operator without an operand. */
export function contradictionIn(condition: Fields): string | undefined {
  const { exists } = condition;
  if (!isGiven(exists)) return undefined;
  const operator = condition.operator ?? '=';
  const others = comparedFields(condition).slice(1);
  if (others.length === 0 && operator !== '=') return 'an operator does not apply to exists';
  const contrary = others.find((field) =>
    field === 'value' ? !exists : operator === '=' && Boolean(exists) === (Number(condition[field]) === 0),
  );
  return contrary && `${contrary} contradicts exists`;
}
