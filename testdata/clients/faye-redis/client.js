// @ts-check
'use strict';

const runner = require('../runner.cjs');
// @ts-expect-error: it has no types
const faye = require('faye');

runner.run(require('../faye.cjs'), faye, runner.options());
