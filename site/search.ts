// The site's search page. Sphinx's own search finds only whole pages that have every word, so it
// finds nothing for a pasted error message with the reader's own names in it.

/** A section of a page, as passages.py writes it. */
interface Section {
  id: number;
  url: string;
  heading: string;
  page: string;
  about: string;
  passages: string[];
}

declare const sections: Section[];
declare const MiniSearch: typeof import('minisearch').default;
// Sphinx's language_data.js has these two.
declare const Stemmer: new () => { stemWord(word: string): string };
declare const stopwords: Set<string>;

const resultsMax = 20;
const resultsPerPage = 3;
const excerptLength = 300;
/** These pages mention everything, but are rarely what a user is looking for. */
const background =
  /^(ARCHITECTURE|CHANGELOG|CONTRIBUTING|DESIGN|MAINTAINING|consensus\/|docs\/decisions\/|reference\/|sdk\/DUTIES|tests\/(?!bench))/;
/** Nearly every section has these words. */
const everywhere = new Set(['lock', 'raftlock']);
const word = /([\p{L}\p{N}_]+)/gu;

const stemmer = new Stemmer();
const stems = new Map<string, string>();

function stem(text: string): string {
  const found = stems.get(text) ?? stemmer.stemWord(text);
  stems.set(text, found);
  return found;
}

/** Returns the stems of a text's words, and each pair of neighbours, so that a phrase outranks scattered words. */
function tokenize(text: string): string[] {
  const words = text.toLowerCase().match(word) ?? [];
  const pairs = words.slice(1).map((next, i) => `${stem(words[i])}+${stem(next)}`);
  return [...words.filter((one) => !stopwords.has(one)).map(stem), ...pairs];
}

/** Returns the matching sections, best first. */
function search(query: string): Section[] {
  // The index serves one query, so it needs no other terms.
  const wanted = tokenize(query);
  const processTerm = (term: string) => wanted.some((start) => term.startsWith(start)) && term;
  const index = new MiniSearch<Section>({ fields: ['heading', 'page', 'about', 'passages'], tokenize, processTerm });
  index.addAll(sections);
  const hits = index.search(query, {
    boost: { heading: 2, about: 3, page: 0.5 },
    boostTerm: (term) => (everywhere.has(term) ? 0.1 : 1),
    prefix: (term) => term.length > 3,
    boostDocument: (id) => (background.test(sections[id].url) ? 0.3 : 1),
  });
  const best: Section[] = [];
  for (const { id } of hits) {
    const [file] = sections[id].url.split('#');
    if (best.filter(({ url }) => url.startsWith(file)).length < resultsPerPage) best.push(sections[id]);
    if (best.length === resultsMax) break;
  }
  return best;
}

function element(tag: string, properties: object, ...children: (Node | string)[]): HTMLElement {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(...children);
  return made;
}

/** Returns the passage that has most of the query's terms, with these marked. */
function excerpt(passages: string[], query: string): (Node | string)[] {
  const wanted = new Set(tokenize(query));
  const matches = (text: string) => new Set(tokenize(text).filter((term) => wanted.has(term))).size;
  const best = passages.reduce((a, b) => (matches(b) > matches(a) ? b : a), passages[0] ?? '');
  const text = best.length > excerptLength ? `${best.slice(0, excerptLength)}…` : best;
  return text.split(word).map((part) => (matches(part) > 0 ? element('mark', {}, part) : part));
}

function listItem({ url, heading, page, passages }: Section, query: string): HTMLElement {
  return element(
    'li',
    {},
    element('small', {}, page),
    element('a', { href: url }, heading),
    element('p', {}, ...excerpt(passages, query)),
  );
}

const query = new URLSearchParams(location.search).get('q') ?? '';
const found = search(query);
document.querySelector('#query')?.setAttribute('value', query);
document.querySelector('#summary')?.append(`${found.length > 0 ? 'Best' : 'No'} matches for: ${query}`);
document.querySelector('#results')?.append(...found.map((section) => listItem(section, query)));
