import * as Y from 'yjs';
import { joinBytes } from '../../../src/base/byte-array.js';
import { MerganserError } from '../../../src/base/error.js';
import { finish } from '../../../src/base/steps.js';
import { InternalErrors } from '../../../src/node/runtime/internal-errors.js';
import { silentLog } from '../../../src/node/runtime/log.js';
import { Target } from '../../../src/node/service/target.js';
import { Topics } from '../../../src/node/service/topics.js';
import { PatchedDoc } from '../../../src/protocol/doc-patch.js';
import { Op } from '../../../src/protocol/methods.js';
import { operationOf } from '../../../src/protocol/operation-codec.js';
import { Engine } from '../../../src/store/engine.js';
import { ManualTimers } from '../manual-timers.js';

/** The topic of a doc, in a store of its own. */
export class FollowedDoc {
  store = new Engine({ node: 'n', incarnation: 1, clock: () => 1e12 });
  topics = new Topics({ store: this.store, timers: new ManualTimers(), internalErrors: new InternalErrors(silentLog) });
  topic = this.topics.open(new Target('doc', 'notes', {}), operationOf(Op.doc.json, []));

  get doc() {
    return this.store.docCopies.open('notes');
  }

  apply(update) {
    this.doc.apply(update);
    this.store.notifyWatchers();
  }

  /** A Yjs document whose edits are applied at once. */
  editor() {
    const editor = new Y.Doc();
    editor.on('update', (update) => this.apply(update));
    return editor;
  }

  /** Returns a function that catches up like a subscriber. It returns the value or error code, and the bytes sent. */
  subscriber() {
    let [version, copy] = [-Infinity, undefined];
    return () => {
      const { topic } = this;
      finish(topic.update());
      const patch = topic.patchSince(version);
      version = topic.version;
      if (patch === undefined && topic.answer instanceof MerganserError) return { value: topic.answer.code, bytes: 0 };
      const sent = patch ?? joinBytes(topic.answer);
      if (patch === undefined) copy = new PatchedDoc(sent);
      else copy.apply(patch);
      return { value: copy.values, bytes: sent.length };
    };
  }
}
