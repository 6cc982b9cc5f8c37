// What comes on the page's channels may have been published by anybody, and be anything.
'use strict';

const word = (value, most) => typeof value === 'string' ? short(value.trim(), most) : '';
const fields = (data) => data !== null && typeof data === 'object' && !Array.isArray(data) ? data : {};

// aLine is one of the chat. What has no text is shown as it came, what has no order where it came.
function aLine(data) {
  const { tab, name, order, user, comet, text } = fields(data);
  const said = [text, data].find((value) => typeof value === 'string') ?? JSON.stringify(data);
  return {
    tab: word(tab, 16), name: word(name, 24), order: Number.isSafeInteger(order) && order > 0 ? order : 0,
    user: word(user, 24) || 'somebody', comet: word(comet, 100), text: short(said.trim(), 500),
  };
}

// aTab is one that says that it is here, or that it goes; undefined: no tab says that.
function aTab(data) {
  const { tab, user, tag, ws, gone, back } = fields(data);
  if (!word(tab, 16)) return undefined;
  return { tab: word(tab, 16), user: word(user, 24) || 'somebody', tag: word(tag, 100), ws: ws === true, gone: gone === true, back: back === true };
}
