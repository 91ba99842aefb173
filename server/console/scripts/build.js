// Builds the files that the server embeds. Usage: node scripts/build.js DIRECTORY

import { copyFileSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';

const outdir = process.argv[2];
if (!outdir) throw new Error('usage: node scripts/build.js DIRECTORY');

/** @satisfies {import('esbuild').BuildOptions} */
const options = {
  bundle: true,
  minify: true,
  format: 'esm',
  target: ['chrome123', 'firefox125', 'safari17.5'],
  legalComments: 'none',
  logLevel: 'warning',
  outdir,
};

/**
 * Keeps libraries out of app.js: every package import becomes an import from vendor.js.
 * @type {import('esbuild').Plugin}
 */
const importFromVendor = {
  name: 'import-from-vendor',
  setup(plugin) {
    plugin.onResolve({ filter: /^[^.]/ }, () => ({ path: './vendor.js', external: true }));
  },
};

/** @param {string} name */
function license(name) {
  const directory = join('node_modules', name);
  const file = readdirSync(directory).find((entry) => /^licen[sc]e/i.test(entry));
  if (!file) throw new Error(`${name} has no license file`);
  const version = /"version":\s*"(.+?)"/.exec(readFileSync(join(directory, 'package.json'), 'utf8'))?.[1];
  if (!version) throw new Error(`${name} has no version`);
  return `${name} ${version}\n\n${readFileSync(join(directory, file), 'utf8').trim()}\n`;
}

const vendor = await build({
  ...options,
  entryPoints: { vendor: './src/vendor.ts' },
  banner: { js: '/* Third-party libraries; see licenses.txt. */', css: '/* Third-party styles; see licenses.txt. */' },
  metafile: true,
});
await build({ ...options, entryPoints: { app: './src/main.tsx' }, plugins: [importFromVendor] });
// Linking the two fails if src/vendor.ts lacks a name that the application imports.
await build({ ...options, entryPoints: [join(outdir, 'app.js')], outdir: join(outdir, 'linked'), write: false });

const inputs = Object.keys(vendor.metafile.inputs);
const packages = new Set(inputs.flatMap((path) => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []));
writeFileSync(
  join(outdir, 'licenses.txt'),
  [...packages]
    .sort()
    .map(license)
    .join(`\n${'-'.repeat(80)}\n\n`),
);
for (const file of ['index.html', 'favicon.svg']) copyFileSync(join('src', file), join(outdir, file));
