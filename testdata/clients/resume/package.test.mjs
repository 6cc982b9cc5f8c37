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

test('connect takes at most 10 KB, minified and compressed', (t) => {
    const stdin = {contents: `export {connect} from '${name}'`, resolveDir: fileURLToPath(folder)};
    const [{text}] = buildSync({stdin, bundle: true, minify: true, format: 'esm', write: false}).outputFiles;
    const {length} = brotliCompressSync(text);
    t.diagnostic(`${length} bytes with Brotli, ${gzipSync(text, {level: 9}).length} with gzip`);
    assert.ok(length <= 10_240, `${length} bytes`);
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
