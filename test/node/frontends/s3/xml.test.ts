import { expect, it } from 'vitest';
import { toXml, toXmlParts, XmlReader } from '../../../../src/node/frontends/s3/xml.js';

function read(root: string, ...parts: readonly string[]): unknown {
  const reader = new XmlReader();
  for (const part of parts) reader.write(part);
  return reader.end(root);
}

it('a document is read in parts of any length', () => {
  const text = `<?xml version="1.0"?>\n<Delete xmlns="http://s3.amazonaws.com/doc/2006-03-01/">
    <Object><Key> 1&amp;&#10;é </Key></Object><Object><Key><![CDATA[<a>]]></Key><ETag/></Object><Quiet>true</Quiet>
  </Delete>`;
  const content = { Object: [{ Key: ' 1&\né ' }, { Key: '<a>', ETag: '' }], Quiet: 'true' };
  for (const parts of [[text], Array.from(text), [text.slice(0, 99), text.slice(99)]])
    expect(read('Delete', ...parts)).toEqual(content);
});

it('white space may precede the declaration', () => {
  const parts = ['\n', '  <?xml version="1.0"?><Delete><Key>', ' a</Key></Delete>'];
  expect(read('Delete', ...parts)).toEqual({ Key: ' a' });
});

it('a plain carriage return stays in a key, which would otherwise name another object', () => {
  const objects = ['a\rb\r\n', '<![CDATA[\rc\r]]>\r'].map((key) => `<Object\r\n><Key>${key}</Key>\r\n</Object>`);
  const text = `<?xml version="1.0"?>\r\n<Delete>\r\n${objects.join('\r\n')}</Delete>\r\n`;
  for (const parts of [[text], Array.from(text)])
    expect(read('Delete', ...parts)).toEqual({ Object: [{ Key: 'a\rb\r\n' }, { Key: '\rc\r\r' }] });
});

it.each([
  ['is empty', ''],
  ['has another root', '<Remove><Key>a</Key></Remove>'],
  ['has no end', '<Delete><Key>a</Key>'],
  ['continues after its end', '<Delete><Key>a</Key></Delete><Delete/>'],
  ['has elements that overlap', '<Delete><Key>a</Delete></Key>'],
  ['defines entities', '<!DOCTYPE d [<!ENTITY a "aa">]><Delete><Key>&a;</Key></Delete>'],
  ['is nested deeply', `<Delete>${'<a>'.repeat(9)}${'</a>'.repeat(9)}</Delete>`],
])('a document is refused if it %s', (_, text) => {
  expect(read('Delete', text)).toBeUndefined();
});

it('a long list is written in parts', () => {
  const content = { Object: Array.from({ length: 1000 }, (_, i) => ({ Key: `${i}` })), Quiet: 'true' };
  const parts = [...toXmlParts('Delete', content)];
  expect(parts.length).toBeGreaterThan(5);
  expect(read('Delete', ...parts)).toEqual(content);
});

it('a carriage return is escaped, because parsers would read a line feed', () => {
  expect(toXml('Error', { Key: 'a\rb' })).toContain('<Key>a&#13;b</Key>');
});
