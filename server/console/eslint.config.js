import { defineConfig } from 'eslint/config';
import hooks from 'eslint-plugin-react-hooks';
import typescript from 'typescript-eslint';

const MARKUP = {
  selector: ':matches(Identifier, JSXIdentifier)[name=/^(dangerouslySetInner|inner|outer|insertAdjacent)HTML$/]',
  message: 'Values must stay text. Render elements instead.',
};

const PUSHED_TABLE = {
  selector: String.raw`TaggedTemplateExpression[tag.name='sql'] TemplateElement[value.raw=/(FROM|JOIN) (cluster_(?!agents)|history\.)|(rates|totals|deltas|changes|readings|diff)\('/]`,
  message: 'Name a pushed table with time.table or sql/pushed.ts, so that the query is skipped while it is absent.',
};

export default defineConfig({ ignores: ['dist', '.out'] }, typescript.configs.strictTypeChecked, {
  languageOptions: { parserOptions: { projectService: true } },
  plugins: { 'react-hooks': hooks },
  rules: {
    eqeqeq: ['error', 'always', { null: 'ignore' }],
    'react-hooks/rules-of-hooks': 'error',
    'react-hooks/exhaustive-deps': 'error',
    '@typescript-eslint/no-confusing-void-expression': ['error', { ignoreArrowShorthand: true }],
    '@typescript-eslint/restrict-template-expressions': ['error', { allowNumber: true }],
    '@typescript-eslint/no-floating-promises': [
      'error',
      { allowForKnownSafeCalls: [{ from: 'package', package: 'node:test', name: 'test' }] },
    ],
    'no-restricted-syntax': ['error', MARKUP, PUSHED_TABLE],
  },
});
