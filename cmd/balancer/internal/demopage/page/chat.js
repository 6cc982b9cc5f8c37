// The chat as it stands on the page: what one speaker said is in the order in which it was said, whenever it came.
'use strict';

// line adds one to a list, at the end or before another, and shows it to whoever reads at the end.
function line(list, before, ...parts) {
  const item = document.createElement('li'), atEnd = list.scrollHeight - list.scrollTop - list.clientHeight < 40;
  item.append(...parts);
  list.insertBefore(item, before);
  while (list.children.length > 200) list.firstChild.remove();
  if (atEnd) list.scrollTop = list.scrollHeight;
  return item;
}

// laterOf is the first of some lines that the speaker of this one said after it. A late line belongs before that.
// Those of other programs have no order, and stand where they came.
const laterOf = (lines, { tab, order }) => order ? lines.find((other) => other.tab === tab && other.order > order) : undefined;

class Chat {
  constructor(list) {
    this.list = list;
    this.sent = new Map(); // lines of this tab that have not come back yet, by name
    // The list's height follows the window's. If it shrank away from its end, it would stop following new lines.
    new ResizeObserver(() => { list.scrollTop = list.scrollHeight; }).observe(list);
  }

  // show adds a line that came. on is the label of its speaker's comet.
  show({ tab, name, order, user, text }, on) {
    const from = on ? ` on ${on}` : '', had = this.sent.get(name);
    if (had) {
      this.sent.delete(name);
      delete had.dataset.way;
      had.children[1].textContent = from;
      had.lastChild.remove();
      return had;
    }
    const parts = [['strong', user], ['small', from], ['span', text]].map(([kind, words]) => Object.assign(document.createElement(kind), { textContent: words }));
    const item = line(this.list, laterOf([...this.list.children], { tab, order }) ?? null, parts[0], parts[1], ': ', parts[2]);
    return Object.assign(item, { tab, order });
  }

  // send shows a line of this tab that is on its way.
  send(said) {
    const item = this.show(said, '');
    item.dataset.way = 'sending';
    item.append(Object.assign(document.createElement('small'), { textContent: ' being sent…' }));
    this.sent.set(said.name, item);
  }

  // failed marks one that could not be sent, or takes it away. It gives whether it was on its way still.
  failed(name, away) {
    const item = this.sent.get(name);
    if (!item) return false;
    if (away) {
      this.sent.delete(name);
      item.remove();
    } else {
      item.dataset.way = 'failed';
      item.lastChild.textContent = ' not sent';
    }
    return true;
  }
}
