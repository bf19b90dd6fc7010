import { quoted, type Flag, type Syntax, type Values } from './syntax.js';

function actionOf(values: Values, name: string): string {
  if (values === 'file') return '_files';
  if (values === 'directory') return '_files -/';
  // Without the guard, the hint for free text would keep a flag in its place from being completed.
  return values.length === 0 ? `_guard "^-*" ${name}` : `(${values.join(' ')})`;
}

/** The star allows a flag to be repeated. */
function flagSpec({ name, description, values }: Flag): string {
  const help = description === '' ? '' : `[${description.replaceAll(/[[\]\\:]/g, '\\$&')}]`;
  return values === undefined ? `${name}${help}` : `*${name}=${help}:value:${actionOf(values, 'value')}`;
}

const wordList = (words: readonly string[]): string =>
  words.map((word) => ` \\\n    ${quoted(word)}`).join('');

function functionOf({ path, subcommands, flags, operands }: Syntax): string {
  const own = `_${path.join('_')}`;
  const specs = [
    ...flags.map(flagSpec),
    ...operands.map(
      ({ name, isVariadic, values }) => `${isVariadic ? '*' : ''}:${name}:${actionOf(values, name)}`,
    ),
  ];
  if (subcommands.length === 0) return `${own}() {\n  _arguments -S :${wordList(specs)}\n}`;
  return `${own}() {
  local curcontext=$curcontext state state_descr line
  local -A opt_args
  local -a subcommands=(${wordList(subcommands.map(({ name, description }) => `${name}:${description}`))})
  _arguments -C :${wordList([...specs, '(-): :->command', '(-)*:: :->rest'])} && return
  case $state in
    command) _describe command subcommands ;;
    rest)
      local next=${own}_$words[1]
      if [[ $words[1] == help ]]; then _describe command subcommands; else typeset -f -- $next >/dev/null && $next; fi ;;
    *) return 1 ;;
  esac
}`;
}

/** The script can be evaluated, or saved as `_synod` in a directory of `fpath`. */
export const zshScript = (commands: readonly Syntax[]): string => `#compdef synod
# Completion of synod for zsh, from "synod completion zsh".

${commands.map(functionOf).join('\n\n')}

if [[ \${funcstack[1]-} == _synod ]]; then _synod "$@"; else compdef _synod synod; fi
`;
