// Compiles the tests and the benchmark into .out, because Node.js 20 cannot run TypeScript.
// Usage: node scripts/build-tests.js [DIRECTORY]

import { rmSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';

const outdir = process.argv[2] ?? '.out';
if (!process.argv[2]) rmSync(outdir, { recursive: true, force: true });
await build({
  absWorkingDir: fileURLToPath(new URL('..', import.meta.url)),
  entryPoints: ['test/**/*.test.ts', 'test/bench/*.ts'],
  outbase: 'test',
  outdir,
  bundle: true,
  packages: 'external',
  platform: 'node',
  format: 'esm',
  sourcemap: 'inline',
  logLevel: 'warning',
});
