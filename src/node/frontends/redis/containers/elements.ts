/** What the commands for all containers share: they open a key, and copy names and values from it into the reply. */
import { ESCAPE_LEAD } from '../../../../base/escaped-bytes.js';
import { decodeSpan, type Span, spanOf } from '../../../../base/span.js';
import type { ElementCursor, ElementReader } from '../../../../store/api/element-cursor.js';
import { type Command, type Context, ONE_KEY } from '../execution/command.js';
import { checkNames } from '../execution/request-keys.js';
import { bytesOfName } from '../keys/names.js';
import type { ReplyWriter } from '../resp/reply-writer.js';
import type { Request } from '../resp/request.js';
import { type Text, textOf } from '../strings/stored-text.js';

type Run<Elements> = (elements: Elements, request: Request, context: Context) => void;

interface CommandBuilders {
  readonly read: (arity: number, run: Run<ElementReader>) => Command;
  readonly write: (arity: number, mergeNote: string, run: Run<ElementCursor>) => Command;
}

/** Builds commands whose only key is argument 1, and has the type `tag`. They must be quick, and wake no client. */
export function commandsOn(tag: number): CommandBuilders {
  return {
    read: (arity, run) => ({
      arity,
      keys: ONE_KEY,
      effects: ['read'],
      isQuick: true,
      countsLookups: true,
      run(context, request) {
        const elements = context.store.elements(tag, request.keySpan(1)).forReading();
        run(elements, request, context);
        context.server.statistics.countLookup(elements.exists);
      },
    }),
    write: (arity, mergeNote, run) => ({
      arity,
      keys: ONE_KEY,
      effects: ['write'],
      isQuick: true,
      mergeNote,
      run: (context, request) => run(context.store.elements(tag, request.keySpan(1)), request, context),
    }),
  };
}

/** HDEL, SREM and ZREM: KEY NAME … */
export function removeNamed(elements: ElementCursor, request: Request, { reply }: Context): void {
  checkNames(request, 2);
  let count = 0;
  for (let i = 2; i < request.count; i++) {
    if (!elements.find(request.nameSpan(i))) continue;
    elements.removeCurrent();
    count++;
  }
  reply.integer(count);
}

/** A stored name as Redis clients see it (../keys/names.ts). */
export function unescapedName(name: Span): Span {
  const { bytes, start, end } = name;
  for (let i = start; i < end; i++) if (bytes[i] === ESCAPE_LEAD) return spanOf(bytesOfName(decodeSpan(name)));
  return name;
}

export function replyName(reply: ReplyWriter, name: Span): void {
  if (!reply.tryAsciiSpan(name)) reply.bulkSpan(unescapedName(name));
}

/** The current value as Redis clients see it: a string or bytes as they are, and any other value as JSON. */
export function currentText(elements: ElementReader): Span {
  return elements.text ?? spanOf(computedText(elements));
}

/** Replies with `currentText`. */
export function replyValue(reply: ReplyWriter, elements: ElementReader): void {
  const { text } = elements;
  if (text === undefined) reply.bulk(computedText(elements));
  else reply.bulkSpan(text);
}

function computedText({ value }: ElementReader): Text {
  return typeof value === 'number' || typeof value === 'bigint' ? `${value}` : (textOf(value) as Text);
}
