// DOM helpers. They insert only text, never HTML.

export const $ = (id) => document.getElementById(id);

// The key tells fill what the element stands for.
export function make(tag, className = '', text = '', key = '') {
  const e = document.createElement(tag);
  e.className = className;
  if (key) e.dataset.key = key;
  write(e, text);
  return e;
}

// Unicode bidirectional controls, which could reverse the text that follows them on the line.
const turning = /[\u202a-\u202e\u2066-\u2069]/g;

// Sets an element's text. It replaces only the words that have changed, so that the others stay selected,
// and screen readers do not repeat a text that is the same.
export function write(e, text) {
  const plain = String(text).replace(turning, '\ufffd');
  if (e.textContent === plain) return;
  const [old, fresh] = [e.textContent, plain].map((all) => all.split(/\b/));
  let start = 0;
  for (; old.length && old[0] === fresh[0]; fresh.shift()) start += old.shift().length;
  for (; old.length && old.at(-1) === fresh.at(-1); fresh.pop()) old.pop();
  if (e.childNodes.length === 1 && !e.children.length) e.firstChild.replaceData(start, old.join('').length, fresh.join(''));
  else e.textContent = plain;
}

// Makes an element with children.
export function group(tag, className, key, ...children) {
  const e = make(tag, className, '', key);
  e.append(...children);
  return e;
}

// Makes an element's children look like these. A child with the same tag and key is changed and not
// replaced, so that it keeps the focus and the selection. Those without a key are matched in their order.
export function fill(e, children) {
  const keyOf = (child) => `${child.tagName} ${child.dataset.key}`;
  const old = Map.groupBy(e.children, keyOf);
  const all = children.map((fresh) => {
    const child = old.get(keyOf(fresh))?.shift();
    if (!child) return fresh;
    for (const { name } of [...child.attributes]) if (!fresh.hasAttribute(name)) child.removeAttribute(name);
    for (const { name, value } of fresh.attributes) if (child.getAttribute(name) !== value) child.setAttribute(name, value);
    if (fresh.children.length || child.children.length) fill(child, [...fresh.children]);
    else write(child, fresh.textContent);
    return child;
  });
  for (const rest of [...old.values()].flat()) rest.remove();
  for (const [i, child] of all.entries()) if (e.children[i] !== child) e.insertBefore(child, e.children[i] ?? null);
}

const time = new Intl.DateTimeFormat([], { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' });
export const clock = (date) => time.format(date);

// Shows text in the error banner. Empty text hides the banner.
export function trouble(text) {
  write($('trouble'), text);
  $('trouble').hidden = !text;
}

const againAfter = 3000; // milliseconds

// Reads server-sent events, but only while the tab is visible: a browser allows six connections per
// origin across all tabs. Each new stream starts from the beginning, also after an interruption.
export function listen(address, { begins, receives, fails }) {
  let events = null;
  const close = () => {
    events?.close();
    events = null;
  };
  const open = () => {
    if (document.hidden || events) return;
    begins?.();
    events = new EventSource(address);
    events.onmessage = (message) => receives(JSON.parse(message.data), message.lastEventId);
    events.onerror = () => {
      fails?.();
      close();
      setTimeout(open, againAfter);
    };
  };
  document.addEventListener('visibilitychange', () => (document.hidden ? close() : open()));
  open();
}
