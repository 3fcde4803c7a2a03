/** Editors with unmodified Yjs providers, as in a browser. */
import { WebSocket } from 'ws';
import { WebsocketProvider } from 'y-websocket';
import * as Y from 'yjs';
import { atTheEnd } from '../../nodes.js';

export interface Editor {
  readonly doc: Y.Doc;
  readonly provider: WebsocketProvider;
}

/** Returns a Yjs document with a y-websocket provider. */
export function anEditor(url: string, key: string): Editor {
  const doc = new Y.Doc();
  // Each provider listens for the exit of the process.
  process.setMaxListeners(process.getMaxListeners() + 1);
  const provider = new WebsocketProvider(`${url.replace('http', 'ws')}/doc`, key, doc, {
    WebSocketPolyfill: WebSocket as never,
    disableBc: true,
  });
  atTheEnd(() => {
    provider.destroy();
    doc.destroy();
  });
  return { doc, provider };
}

/** Resolves once the condition holds; it is checked after each event of the document. */
export function until(doc: Y.Doc, holds: () => boolean): Promise<void> {
  return new Promise((resolve) => {
    const check = (): void => {
      if (!holds()) return;
      doc.off('afterTransaction', check);
      resolve();
    };
    doc.on('afterTransaction', check);
    check();
  });
}

/** Resolves once one editor sees the other with this name, or, for undefined, not at all. */
export function knows(one: Editor, other: Editor, name: string | undefined): Promise<void> {
  const { awareness } = one.provider;
  return new Promise((resolve) => {
    const check = (): void => {
      if (awareness.getStates().get(other.doc.clientID)?.['name'] !== name) return;
      awareness.off('change', check);
      resolve();
    };
    awareness.on('change', check);
    check();
  });
}

export function textOf({ doc }: Editor): string {
  return doc.getText('body').toJSON();
}
