// The site's search page. Sphinx's own search finds only whole pages that have every word, so it
// finds nothing for a pasted error message with the reader's own names in it.

/** A paragraph, table row or code block, as passages.py writes it. */
interface Passage {
  id: number;
  url: string;
  title: string;
  text: string;
}

declare const passages: Passage[];
declare const MiniSearch: typeof import('minisearch').default;

const resultsMax = 20;
const excerptLength = 300;
/** These pages mention everything, but are rarely what a user is looking for. */
const background = /^(ARCHITECTURE|CHANGELOG|CONTRIBUTING|docs\/(README|design|decisions)|reference\/|sdk\/DUTIES)/;

/** Returns the words of a text, and each pair of neighbours, so that a phrase outranks scattered words. */
function tokenize(text: string): string[] {
  const words = text.toLowerCase().match(/[\p{L}\p{N}_]+/gu) ?? [];
  return [...words, ...words.slice(1).map((word, i) => `${words[i]}+${word}`)];
}

/** Returns the best passage of each matching section, best first. */
function search(query: string): Passage[] {
  // The index serves one query, so it needs no other terms.
  const wanted = tokenize(query);
  const processTerm = (term: string) => wanted.some((start) => term.startsWith(start)) && term;
  const index = new MiniSearch<Passage>({ fields: ['title', 'text'], tokenize, processTerm });
  index.addAll(passages);
  const hits = index.search(query, {
    boost: { title: 3 },
    prefix: (term) => term.length > 3,
    boostDocument: (id) => (background.test(passages[id].url) ? 0.3 : 1),
  });
  const best = new Map<string, Passage>();
  for (const { id } of hits) {
    if (!best.has(passages[id].url)) best.set(passages[id].url, passages[id]);
  }
  return [...best.values()].slice(0, resultsMax);
}

function listItem({ url, title, text }: Passage): HTMLElement {
  const excerpt = text.length > excerptLength ? `${text.slice(0, excerptLength)}…` : text;
  const item = document.createElement('li');
  item.append(
    Object.assign(document.createElement('a'), { href: url, textContent: title }),
    Object.assign(document.createElement('p'), { textContent: excerpt }),
  );
  return item;
}

const query = new URLSearchParams(location.search).get('q') ?? '';
const found = search(query);
document.querySelector('.sidebar-search')?.setAttribute('value', query);
document.querySelector('#summary')?.append(`${found.length > 0 ? 'Best' : 'No'} matches for: ${query}`);
document.querySelector('#results')?.append(...found.map(listItem));
