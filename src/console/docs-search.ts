/** The search of the manual. It runs in the page, over an index of sections that is loaded at the first use. */

type Section = readonly [address: string, title: string, text: string];

const MAX_RESULTS = 20;
const EXCERPT_CHARACTERS = 180;

const input = document.querySelector('#search') as HTMLInputElement;
const results = document.querySelector('#results') as HTMLElement;
const base = new URL(input.dataset['index'] as string, location.href);
let sections: Promise<Section[]> | undefined;

/** 0 unless the section has all words. A word counts most in the title, and repetitions count less and less. */
function scoreOf([, title, text]: Section, words: readonly string[]): number {
  let score = 0;
  for (const word of words) {
    const inTitle = title.toLowerCase().includes(word) ? 5 : 0;
    const inText = Math.log2(text.toLowerCase().split(word).length);
    if (inTitle + inText === 0) return 0;
    score += inTitle + inText;
  }
  return score;
}

function resultOf([address, title, text]: Section, word: string): HTMLElement {
  const link = Object.assign(document.createElement('a'), { href: new URL(address, base).href, textContent: title });
  const from = Math.max(0, text.toLowerCase().indexOf(word) - EXCERPT_CHARACTERS / 3);
  const result = document.createElement('p');
  result.append(link, `${from > 0 ? '…' : ''}${text.slice(from, from + EXCERPT_CHARACTERS)}…`);
  return result;
}

async function search(): Promise<void> {
  const all = await (sections ??= fetch(base).then(async (response) => (await response.json()) as Section[]));
  const words = input.value.toLowerCase().match(/\S+/g) ?? [];
  const found = all
    .map((section) => ({ section, score: scoreOf(section, words) }))
    .filter(({ score }) => score > 0)
    .sort((a, b) => b.score - a.score)
    .slice(0, MAX_RESULTS);
  results.replaceChildren(...found.map(({ section }) => resultOf(section, words[0] as string)));
  if (found.length === 0 && words.length > 0) results.append('No section has all these words.');
}

input.addEventListener('input', () => {
  search().catch(() => {
    sections = undefined;
    results.textContent = 'The node does not answer. Type again to retry.';
  });
});
input.addEventListener('keydown', ({ key }) => {
  if (key === 'Enter') results.querySelector('a')?.click();
});
// A link to this page loads nothing, so the results would stay.
results.addEventListener('click', ({ target }) => {
  if (target instanceof HTMLAnchorElement) setTimeout(() => results.replaceChildren());
});
