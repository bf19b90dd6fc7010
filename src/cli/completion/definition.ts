import { Argument } from 'commander';
import type { CommandDefinition } from '../parser.js';

export const completionDefinition = (): CommandDefinition => ({
  name: 'completion',
  description: 'print a script that completes commands and flags in bash or zsh',
  arguments: [new Argument('<shell>', 'the shell').choices(['bash', 'zsh'])],
  options: [],
  notes: `
To load it in every shell:
  bash  add to ~/.bashrc:                 eval "$(synod completion bash)"
  zsh   add to ~/.zshrc, after compinit:  eval "$(synod completion zsh)"`,
  example: 'synod completion bash',
  load: async () => (await import('./command.js')).completionCommand,
});
