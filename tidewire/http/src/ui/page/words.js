// Formats numbers, times and user data for display.

const NUMBERS = new Intl.NumberFormat('en', { maximumFractionDigits: 1 });

export const count = (number) => NUMBERS.format(number);

/** "3 records", "1 record". */
export const many = (number, thing) => `${count(number)} ${thing}${number === 1 ? '' : 's'}`;

export function bytes(number) {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'];
  let at = 0;
  while (number >= 1024 && at + 1 < units.length) {
    number /= 1024;
    at += 1;
  }
  return `${at && number < 10 ? number.toFixed(1) : Math.round(number)} ${units[at]}`;
}

/** Formats a duration in a single unit. */
export function span(seconds) {
  if (seconds < 0.05) return '0 s';
  if (seconds < 10) return `${seconds.toFixed(1)} s`;
  for (const [unit, length, until] of [['s', 1, 100], ['min', 60, 100], ['h', 3600, 48]]) {
    if (seconds < length * until) return `${Math.round(seconds / length)} ${unit}`;
  }
  return `${count(Math.round(seconds / 86400))} days`;
}

const two = (number) => String(number).padStart(2, '0');

/**
 * Formats a date in the browser's time zone.
 * @param {number} ms
 */
export function day(ms) {
  const at = new Date(ms);
  return `${at.getFullYear()}-${two(at.getMonth() + 1)}-${two(at.getDate())}`;
}

/** Formats a time in the browser's time zone. Includes the date unless it is today. */
export function moment(ms) {
  const at = new Date(ms);
  const time = `${two(at.getHours())}:${two(at.getMinutes())}:${two(at.getSeconds())}`;
  return at.toDateString() === new Date().toDateString() ? time : `${day(ms)} ${time}`;
}

/** Like `moment`, with milliseconds, which tell writes of the same second apart. */
export const exactMoment = (ms) => `${moment(ms)}.${String(ms % 1000).padStart(3, '0')}`;

/** Returns the time of a version or a hybrid logical clock value, in milliseconds since 1970. */
export function millisOf(version) {
  const hlc = /^\d+/.exec(version ?? '');
  return hlc ? Number(BigInt(hlc[0]) >> 16n) : undefined;
}

const TEN_YEARS_MS = 10 * 365 * 86_400_000;

/**
 * Replaces the hybrid logical clock values in a message from the node with times. A number counts as one if it has 18
 * digits, stands alone, and falls within ten years of today. Versions (`CLOCK@SITE`) are identifiers and stay unchanged.
 */
export const withTimes = (message) => message.replace(/(?<![\w/-])\d{18}(?![\w@/-])/g, (hlc) =>
  (Math.abs(millisOf(hlc) - Date.now()) < TEN_YEARS_MS ? exactMoment(millisOf(hlc)) : hlc));

/** Ends a message with a period, unless it already has one. */
export const sentence = (message) => (message.endsWith('.') ? message : `${message}.`);

/** Replaces control characters, and characters that affect how other text is displayed, with visible markers. */
export function visible(text, lines = false) {
  return text.replace(/[\p{Cc}\p{Cf}\p{Co}\p{Zl}\p{Zp}\u2800\u3164]/gu, (mark) => {
    const code = mark.codePointAt(0);
    return lines && (code === 10 || code === 9) ? mark : `\u2039U+${code.toString(16).toUpperCase().padStart(4, '0')}\u203a`;
  });
}

export function fromBase64(text) {
  return Uint8Array.from(atob(text), (byte) => byte.charCodeAt(0));
}

/** Whether a change can affect a key that starts with `prefix`. Keys are compared as bytes, as the node does. */
export function affects(change, prefix) {
  if (!prefix) return true;
  const binary = (text, base64) => (base64 ? atob(base64) : String.fromCharCode(...new TextEncoder().encode(text)));
  const [wanted, key] = [binary(prefix), binary(change.key, change.key_base64)];
  if (change.op !== 'delete_range') return key.startsWith(wanted);
  return key.startsWith(wanted) || (key < wanted && wanted < binary(change.end_key, change.end_key_base64));
}

/** Formats bytes on one line: printable ASCII unchanged, everything else as \xff. */
export function escaped(data) {
  return Array.from(data, (byte) => byte >= 32 && byte < 127 && byte !== 92
    ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`).join('');
}

/** Formats bytes as a hex dump with 16 bytes per row. */
export function dump(data) {
  const rows = [];
  for (let at = 0; at < data.length; at += 16) {
    const row = data.subarray(at, at + 16);
    const hex = Array.from(row, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
    const text = Array.from(row, (byte) => (byte >= 32 && byte < 127 ? String.fromCharCode(byte) : '.')).join('');
    rows.push(`${at.toString(16).padStart(6, '0')}  ${hex.padEnd(47)}  ${text}`);
  }
  return rows.join('\n');
}

/** JSON below this depth is not indented, because indenting makes a text grow with the square of its depth. */
const INDENTED_DEPTH = 16;

/**
 * Indents JSON and preserves every digit and escape. Returns undefined if the text is not valid JSON. Stops once the
 * result is longer than `most` characters.
 */
export function indented(text, most = Infinity) {
  try {
    JSON.parse(text);
  } catch {
    return undefined;
  }
  let [shown, depth, previous, inString] = ['', 0, '', false];
  const line = (level) => (depth > INDENTED_DEPTH ? '' : `\n${'  '.repeat(level)}`);
  const opens = (mark) => mark === '{' || mark === '[';
  for (let at = 0; at < text.length && shown.length <= most; at += 1) {
    const mark = text[at];
    if (inString) {
      inString = mark !== '"';
      shown += mark;
      if (mark === '\\') shown += text[at += 1];
    } else if (mark > ' ') {
      const closes = mark === '}' || mark === ']';
      // An empty object or array stays on one line.
      if (closes && !opens(previous)) shown += line(depth - 1);
      if (!closes && (opens(previous) || previous === ',')) shown += line(depth);
      shown += mark === ':' ? ': ' : mark;
      depth += Number(opens(mark)) - Number(closes);
      [previous, inString] = [mark, mark === '"'];
    }
  }
  return shown;
}

/** Quotes a word for a shell. */
export function quoted(word) {
  if (/^[\w@%+=:,./-]+$/.test(word)) return word;
  if (!/[\p{Cc}\p{Cf}]/u.test(word)) return `'${word.replaceAll("'", `'\\''`)}'`;
  const bytes = Array.from(new TextEncoder().encode(word), (byte) => byte >= 32 && byte < 127 && byte !== 39 && byte !== 92
    ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, '0')}`);
  return `$'${bytes.join('')}'`;
}
