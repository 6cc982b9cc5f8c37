// @ts-check
// Tests the npm package as a bundler and Node see it. e2e/resume runs it.

import assert from 'node:assert/strict';
import {createRequire} from 'node:module';
import {test} from 'node:test';
import {fileURLToPath} from 'node:url';
import {brotliCompressSync, gzipSync} from 'node:zlib';
import {buildSync} from 'esbuild';

const name = '@halleycomet/halley';
const folder = new URL('../../../comet/js/', import.meta.url);
const require = createRequire(folder);

// This only catches an accident, such as a new dependency. It is no reason to shorten code.
test('connect takes at most 20 KB, minified and gzipped', (t) => {
    const stdin = {contents: `export {connect} from '${name}'`, resolveDir: fileURLToPath(folder)};
    const [{text}] = buildSync({stdin, bundle: true, minify: true, format: 'esm', write: false}).outputFiles;
    const {length} = gzipSync(text, {level: 9});
    t.diagnostic(`${length} bytes with gzip, ${brotliCompressSync(text).length} with Brotli`);
    assert.ok(length <= 20 * 1024, `${length} bytes`);
    assert.match(text, /meta\/handshake/);
});

test('require and import bring the same names, and nothing else is needed', async () => {
    const {exports, dependencies} = require(`${name}/package.json`);
    const imported = await import(new URL(exports['.'].import.default, folder).href);
    for (const names of [require(name), require(`${name}/halley.js`), imported.default]) {
        assert.deepEqual(Object.keys(names), ['connect', 'resume']);
    }
    assert.deepEqual([Object.keys(imported), dependencies], [['connect', 'default', 'resume'], undefined]);
});
