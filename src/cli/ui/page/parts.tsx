import type { ComponentChildren } from 'preact';
import { useEffect, useReducer, useRef, useState } from 'preact/hooks';
import type { Failure, Overview, TakeBack } from './api.js';
import { focusOpenRow } from './focus.js';
import { linkWith } from './route.js';
import { ageText, printable, shownKey } from './text.js';
import type { Answer } from './use-answer.js';

/*
 * Small components that several views of the `etcdkit ui` page share.
 */

export function Problem({ failure }: { readonly failure: Failure }) {
  return (
    <div class="banner bad" role="alert">
      <strong>{printable(failure.message)}</strong>
      {failure.hint && <div>{printable(failure.hint)}</div>}
    </div>
  );
}

interface LoadedProps<Data> {
  readonly answer: Answer<Data>;
  readonly waiting?: string;
  readonly children: (data: Data) => ComponentChildren;
}

/**
 * Shows a waiting text until the server has answered, and then the answer or the failure. An
 * outdated answer gets its age, and a button that asks again.
 */
export function Loaded<Data>({ answer, waiting = 'Reading…', children }: LoadedProps<Data>) {
  const { data, failure } = answer;
  if (data === undefined && failure === undefined) {
    return (
      <p class="empty waiting" role="status">
        {waiting}
      </p>
    );
  }
  return (
    <>
      {failure && <Problem failure={failure} />}
      {data !== undefined && answer.isOutdated && <Age answer={answer} />}
      {data !== undefined && children(data)}
    </>
  );
}

/** Returns the time, and draws the component again each second while the page is visible. */
export function useNow(): number {
  const [, tick] = useReducer<number, void>((count) => count + 1, 0);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || tick(), 1000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

function Age({ answer }: { readonly answer: Answer<unknown> }) {
  const { askedAt = 0, isAsking, refresh } = answer;
  return (
    <p class="note outdated">
      This was read {ageText(useNow() - askedAt)} ago, and may be outdated.{' '}
      <button type="button" onClick={refresh}>
        {isAsking ? 'Reading…' : 'Refresh'}
      </button>
    </p>
  );
}

export function Notes({ notes }: { readonly notes: readonly string[] }) {
  return (
    <>
      {notes.map((note) => (
        <p class="note" key={note}>
          {printable(note)}
        </p>
      ))}
    </>
  );
}

/** A shell command with a button that copies it. The page itself never changes anything. */
export function Command({ command }: { readonly command: string }) {
  const code = useRef<HTMLElement>(null);
  const [copied, setCopied] = useState<string>();
  const copy = () =>
    navigator.clipboard.writeText(command).then(
      () => setCopied(command),
      // If the browser denies the clipboard, select the text so that the user can copy it.
      () => code.current && getSelection()?.selectAllChildren(code.current),
    );
  return (
    <div class="command">
      <code ref={code}>{printable(command)}</code>
      <button type="button" onClick={copy} aria-live="polite">
        {copied === command ? 'Copied' : 'Copy'}
      </button>
    </div>
  );
}

export function TakeBackCommand({ takeBack }: { readonly takeBack: TakeBack }) {
  return (
    <div class="take-back">
      <p class="note">{takeBack.text}</p>
      {takeBack.command && <Command command={takeBack.command} />}
    </div>
  );
}

interface CrumbsProps {
  readonly overview: Overview;
  readonly prefix: string;
  readonly linkOf: (prefix: string) => string;
}

/** Breadcrumbs for a prefix: `/app/web/` gets links to all keys, to `/app/` and to `/app/web/`. */
export function Crumbs({ overview, prefix, linkOf }: CrumbsProps) {
  const { prefix: root, separator } = overview;
  const prefixes = [root];
  for (let end = root.length; end < prefix.length;) {
    const found = prefix.indexOf(separator, end + 1);
    end = found < 0 ? prefix.length : found + separator.length;
    prefixes.push(prefix.slice(0, end));
  }
  return (
    <nav class="crumbs" aria-label="Prefix">
      {prefixes.map((each, at) => (
        <a key={each} href={linkOf(each)} aria-current={at === prefixes.length - 1 && 'location'}>
          {each === '' ? 'All keys' : shownKey(each.slice(prefixes[at - 1]?.length))}
        </a>
      ))}
    </nav>
  );
}

interface CheckProps {
  readonly isOn: boolean;
  readonly onChange: (isOn: boolean) => void;
  readonly children: string;
}

export function Check({ isOn, onChange, children }: CheckProps) {
  return (
    <label class="check">
      <input type="checkbox" checked={isOn} onChange={() => onChange(!isOn)} />
      {children}
    </label>
  );
}

/** Moves the focus between the elements with the class `row` by the arrow keys, Home and End. */
export function moveFocus(event: KeyboardEvent & { readonly currentTarget: HTMLElement }): void {
  const rows = [...event.currentTarget.querySelectorAll<HTMLElement>('.row')];
  const at = rows.indexOf(event.target as HTMLElement);
  const steps: Record<string, number> = {
    ArrowDown: at + 1,
    ArrowUp: at - 1,
    Home: 0,
    End: rows.length - 1,
  };
  const next = rows[steps[event.key] ?? -1];
  if (at < 0 || next === undefined) return;
  event.preventDefault();
  next.focus();
}

/** A link that closes the pane of the selected key or change. */
export function CloseLink() {
  return (
    <a href={linkWith({ key: undefined, rev: undefined })} onClick={focusOpenRow}>
      Close
    </a>
  );
}
