import { quoted, type Syntax, type Values } from './syntax.js';

const valuesText = (values: Values): string => (typeof values === 'string' ? `@${values}` : values.join(','));

function caseOf({ path, subcommands, flags, operands }: Syntax): string {
  const commands = subcommands.map(({ name }) => name);
  const flagTexts = flags.map(({ name, values }) =>
    values === undefined ? name : `${name}=${valuesText(values)}`,
  );
  return `    ${quoted(path.join(' '))})
      commands=${quoted(commands.join(' '))}
      flags=${quoted(flagTexts.join(' '))}
      operands=(${operands.map(({ values }) => quoted(valuesText(values))).join(' ')}) ;;`;
}

/** The script does not need the package bash-completion. */
export const bashScript = (
  commands: readonly Syntax[],
): string => `# Completion of synod for bash, from "synod completion bash".

# Sets the subcommands, flags and operands of a command. A flag with a value has the form NAME=VALUES.
_synod_syntax() {
  case $1 in
${commands.map(caseOf).join('\n')}
  esac
}

# Sets "values" to what the flag $1 accepts. Fails if it takes no value.
_synod_values() {
  values=" $flags"
  [[ $values == *" $1="* ]] || return 1
  values=\${values#*" $1="}
  values=\${values%% *}
}

_synod() {
  local IFS=$' \\t\\n' command=synod commands flags operands values word
  local line=\${COMP_LINE:0:COMP_POINT} flag= position=0 ended=
  # COMP_WORDS is also split at "=" and ":", which addresses contain.
  local pattern=${quoted(String.raw`^[[:space:]]*(([^[:space:]\"']|\\.|"[^"]*"|'[^']*')+)[[:space:]]+`)}
  _synod_syntax "$command"
  while [[ $line =~ $pattern ]]; do
    word=\${BASH_REMATCH[1]}
    line=\${line:\${#BASH_REMATCH[0]}}
    if [[ $flag ]]; then
      flag=
    elif [[ $word == -- ]]; then
      ended=1
    elif [[ $word == -?* && ! $ended ]]; then
      _synod_values "$word" && flag=$word
    elif [[ " $commands " == *" $word "* ]]; then
      command="$command $word"
      _synod_syntax "$command"
    elif [[ ! $commands ]]; then
      position=$((position + 1))
    fi
  done

  COMPREPLY=()
  if [[ $flag ]]; then
    _synod_values "$flag"
  elif [[ $line == --*=* && ! $ended ]]; then
    _synod_values "\${line%%=*}" || return 0
  elif [[ $line == -* && ! $ended ]]; then
    values=
    for word in $flags; do values="$values \${word%%=*}"; done
  else
    values=\${commands:-\${operands[position]-}}
  fi
  case $values in
    @file) compopt -o default 2>/dev/null ;;
    @directory) compopt -o dirnames 2>/dev/null ;;
    *) COMPREPLY=($(compgen -W "\${values//,/ }" -- "$2")) ;;
  esac
  return 0
}

complete -F _synod synod
`;
