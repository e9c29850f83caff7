// Numbers, times and clients' bytes as text.

const digits = (number, most) => number.toLocaleString('en-US', { maximumFractionDigits: most })
const short = number => digits(number, number < 100 ? 1 : 0)

export const count = number => digits(number, 0)
export const counted = (number, noun) => `${count(number)} ${noun}${number === 1 ? '' : 's'}`
export const rate = number => `${bytes(number)}/s`
export const dollars = number => number > 0 && number < 0.005 ? '< $0.01' : `$${number < 100 ? number.toFixed(2) : count(number)}`
export const sentence = text => text.charAt(0).toUpperCase() + text.slice(1)
export const sum = numbers => numbers.reduce((total, number) => total + number, 0)

export function bytes (number) {
  const power = Math.min(5, Math.floor(Math.log2(Math.max(number, 1)) / 10))
  return `${(power ? short : count)(number / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'][power]}`
}

export function duration (seconds) {
  if (seconds > 0 && seconds < 1) return `${short(seconds * 1000)} ms`
  const [length, unit] = [[86400, 'd'], [3600, 'h'], [60, 'min']].find(([length]) => seconds >= 2 * length) ?? [1, 's']
  return `${short(seconds / length)} ${unit}`
}

/** A time in UTC. A producer can send any number. */
export function utc (milliseconds) {
  const time = milliseconds < 0 ? null : new Date(milliseconds).toJSON()
  return time?.replace('T', ' ').slice(0, -1) ?? String(milliseconds)
}

/** Characters that are invisible, or change the direction of their neighbours. */
const HIDDEN = /(?![\n\t])[\p{Cc}\p{Bidi_Control}\u2028\u2029]/gu

export const visible = text => text.replace(HIDDEN, one => `\\u{${one.codePointAt(0).toString(16)}}`)

const hexByte = byte => byte.toString(16).padStart(2, '0')

/** A text as one word of sh, bash, zsh and fish. No word ends with a line feed or has a NUL in all, so such a text is left out. */
export function quoted (text) {
  if (/^[\w/:.,@-]+$/.test(text)) return text
  if (text.endsWith('\n') || text.includes('\0')) return 'NAME'
  if (visible(text) === text && !/[\n\t]/.test(text)) return `'${text.replace(/['\\]/g, "'\\$&'")}'`
  return `"$(printf '${Array.from(new TextEncoder().encode(text), byte => `\\${byte.toString(8).padStart(3, '0')}`).join('')}')"`
}

/** A name as the last argument of a command, where it cannot be a flag. */
export const argument = name => (name.startsWith('-') ? '-- ' : '') + quoted(name)

/** A key, value or header as `text`, `json` or `hex`. `auto` takes the first that fits of JSON, text and hex. */
export function decoded (field, form, isExpanded) {
  if (field === null) return 'null'
  const raw = Uint8Array.from(atob(isExpanded ? field.base64 : field.base64.slice(0, 400)), one => one.charCodeAt(0))
  const text = new TextDecoder().decode(raw, { stream: raw.length < field.size })
  if (form === 'hex' || (form === 'auto' && /\ufffd|(?!\s)\p{Cc}/u.test(text))) {
    const pairs = Array.from(raw, hexByte).join(' ')
    return isExpanded ? pairs.replace(/(.{47}) /g, '$1\n') : pairs
  }
  return isExpanded && form !== 'text' ? indented(text) : text
}

/** Indents JSON by its tokens: parsed numbers would lose digits, and repeated keys would vanish. */
export function indented (text) {
  try {
    JSON.parse(text)
  } catch {
    return text
  }
  let depth = 0
  const line = step => '\n' + '  '.repeat(Math.min(32, depth += step))
  return text.replace(/"[^"\\]*(?:\\.[^"\\]*)*"|\{\}|\[\]|[{}[\],:]|\s+/g, token => {
    if (token === '{' || token === '[') return token + line(1)
    if (token === '}' || token === ']') return line(-1) + token
    return { ',': ',' + line(0), ':': ': ' }[token] ?? token.trim()
  })
}
