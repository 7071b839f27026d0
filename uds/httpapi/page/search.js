// The search. It is part of the page's address, so that it can be reloaded and passed on.

import { $ } from './dom.js';

export const sought = () => ($('search').value.trim() || $('search').value).toLowerCase(); // a lock's name can be all spaces

export const finds = (text, ...parts) => parts.join('\n').toLowerCase().includes(text);

export const addressOf = (search) => (search ? `?${new URLSearchParams({ search })}` : location.pathname);

export function watchSearch(changed) {
  $('search').value = new URLSearchParams(location.search).get('search') ?? '';
  $('search').oninput = () => {
    changed();
    history.replaceState(null, '', addressOf($('search').value));
  };
}
