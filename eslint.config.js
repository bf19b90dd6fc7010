import tseslint from 'typescript-eslint';

/** Code that receives clock, randomness, network and disk from its caller. Imports between folders: .dependency-cruiser.js. */
const deterministic = [
  'replicated-log',
  'storage',
  'state',
  'api',
  'engines',
  'replica',
  'client',
  'check',
  'sim',
].map((folder) => `src/${folder}/**/*.ts`);

/** Files in these folders that connect the code to gRPC and Node.js. */
const adapters = [
  'src/engines/*/service.ts',
  'src/engines/*/*-service.ts',
  'src/client/clerk.ts',
  'src/api/access/access-file.ts',
  'src/sim/core/virtual-time.ts',
  'src/sim/core/trace.ts',
];

const seamMessage = 'Receive clock, randomness and I/O from the caller.';
const forbiddenGlobals = [
  'setTimeout',
  'setInterval',
  'setImmediate',
  'performance',
  'crypto',
  'queueMicrotask',
  'fetch',
  'process',
  'globalThis',
  'global',
];
const forbiddenProperties = [
  ['Date', 'now'],
  ['Math', 'random'],
  ['AbortSignal', 'timeout'],
];

export default tseslint.config(
  { ignores: ['build/', 'gen/', 'node_modules/', 'data/'] },
  {
    files: ['src/**/*.{ts,tsx}', 'test/**/*.ts', 'bench/**/*.ts'],
    extends: [tseslint.configs.strictTypeChecked, tseslint.configs.stylisticTypeChecked],
    languageOptions: { parserOptions: { projectService: true } },
    rules: {
      '@typescript-eslint/restrict-template-expressions': [
        'error',
        { allowNumber: true, allowBoolean: true },
      ],
      '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
      '@typescript-eslint/switch-exhaustiveness-check': [
        'error',
        { considerDefaultExhaustiveForUnions: true },
      ],
      '@typescript-eslint/consistent-type-imports': 'error',
      '@typescript-eslint/no-unused-vars': ['error', { argsIgnorePattern: '^_', varsIgnorePattern: '^_' }],
      eqeqeq: 'error',
      'max-lines': ['error', { max: 400, skipBlankLines: true, skipComments: true }],
    },
  },
  {
    files: ['src/**/*.{ts,tsx}'],
    rules: {
      '@typescript-eslint/consistent-type-assertions': ['error', { assertionStyle: 'never' }],
      'max-lines-per-function': ['error', 70],
    },
  },
  {
    files: [...adapters, 'src/**/wire.ts', 'src/**/*-wire.ts', 'src/{rpc,nodejs,server}/**/*.ts'],
    rules: { '@typescript-eslint/consistent-type-assertions': ['error', { assertionStyle: 'as' }] },
  },
  {
    files: deterministic,
    ignores: adapters,
    rules: {
      'no-restricted-globals': ['error', ...forbiddenGlobals.map((name) => ({ name, message: seamMessage }))],
      'no-restricted-properties': [
        'error',
        ...forbiddenProperties.map(([object, property]) => ({ object, property, message: seamMessage })),
      ],
      'no-restricted-syntax': [
        'error',
        { selector: ":matches(NewExpression, CallExpression)[callee.name='Date']", message: seamMessage },
        { selector: 'ImportExpression', message: 'Import statically, so that the layers can be checked.' },
      ],
    },
  },
  {
    files: ['test/**/*.ts'],
    rules: {
      '@typescript-eslint/no-unused-expressions': 'off',
      '@typescript-eslint/no-non-null-assertion': 'off',
    },
  },
);
