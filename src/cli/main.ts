#!/usr/bin/env node
import { basename } from 'node:path';
import { recordDescriptors } from '../nodejs/inheritance.js';
import { nameProcess } from '../nodejs/process-defaults.js';
import { runProcess } from './process.js';
import { run } from './program.js';

// A link with the name of one of etcd's programs runs the command of that name.
const link = ['etcd', 'etcdutl'].filter((name) => name === basename(process.argv[1] ?? ''));
const words = [...link, ...process.argv.slice(2)];
const [command] = words;
if (command === 'etcd' || command === 'etcdutl') nameProcess(command, words.slice(1));
else nameProcess('synod', words);
if (command === 'lock' || command === 'elect' || command === 'shell') recordDescriptors();
/** The file that runs the bundle awaits this, because a bundle cannot. */
export const completion = runProcess(async (commandLine, terminal) => {
  if (command === 'serve' || command === 'etcd') (await import('../nodejs/forced-exit.js')).guardExit();
  return run([...link, ...commandLine], terminal);
});
