// Fails if a regular expression in src/ can take more than linear time, because one long key or header would then block a replica.
import { readdirSync, readFileSync } from 'node:fs';
import { check } from 'recheck';
import * as ts from 'typescript/ast';
import { API } from 'typescript/sync';

const isConstruction = (node) =>
  (ts.isNewExpression(node) || ts.isCallExpression(node)) && node.expression.text === 'RegExp';

function patternsIn(file) {
  const patterns = [];
  const visit = (node) => {
    if (ts.isRegularExpressionLiteral(node) || isConstruction(node)) patterns.push(node);
    node.forEachChild(visit);
  };
  visit(file);
  return patterns;
}

async function problemOf(node) {
  if (isConstruction(node)) return 'only a literal can be checked';
  const end = node.text.lastIndexOf('/');
  const checkWith = (checker) =>
    check(node.text.slice(1, end), node.text.slice(end + 1), { checker, timeout: 120_000, randomSeed: 1 });
  let result = await checkWith('automaton');
  // The exact analysis does not support lookarounds.
  if (result.error?.kind === 'unsupported') result = await checkWith('fuzz');
  if (result.status === 'safe') return undefined;
  if (result.status === 'unknown') return `cannot be checked: ${result.error.kind}`;
  return `takes ${result.complexity.summary} time for ${result.attack.pattern}`;
}

using compiler = new API();
for (const name of readdirSync('src', { recursive: true })) {
  if (!/\.tsx?$/.test(name)) continue;
  const path = `src/${name}`;
  using parsed = compiler.createSourceFile(path, readFileSync(path, 'utf8'));
  const file = parsed.sourceFile;
  for (const node of patternsIn(file)) {
    const problem = await problemOf(node);
    if (problem === undefined) continue;
    const { line } = file.getLineAndCharacterOfPosition(node.end);
    console.error(`${path}:${line + 1}: ${node.getText(file)}: ${problem}`);
    process.exitCode = 1;
  }
}
