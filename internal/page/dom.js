// DOM helpers. They insert only text, never HTML.

export const $ = (id) => document.getElementById(id);

export function make(tag, className = '', text = '') {
  const e = document.createElement(tag);
  e.className = className;
  write(e, text);
  return e;
}

// Unicode bidirectional controls, which could reverse the text that follows them on the line.
const turning = /[\u202a-\u202e\u2066-\u2069]/g;

// Sets an element's text, but only if it has changed, so that screen readers do not repeat it.
export function write(e, text) {
  const plain = String(text).replace(turning, '\ufffd');
  if (e.textContent !== plain) e.textContent = plain;
}

// Replaces an element's children, but only if their text has changed, so that a selection stays.
export function fill(e, children) {
  const text = (all) => [...all].map((child) => child.textContent).join('\n');
  if (text(children) !== text(e.children)) e.replaceChildren(...children);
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
