// Records as rows, and as a file.

import { fill, h, link, message } from '../dom.js'
import { bytes, decoded, utc } from '../format.js'
import { readPage } from '../reader.js'

/**
 * @typedef {import('../reader.js').TopicRecord} TopicRecord
 * @typedef {import('../reader.js').Bytes} Bytes
 * @typedef {import('../reader.js').Decoding} Decoding
 */

/** The most bytes of a key, value or header that the API returns. */
const FIELD_BYTES_MAX = 1 << 20

/** @param {Bytes | null | undefined} field */
const isCut = field => Boolean(field && atob(field.base64).length < field.size)

/** @param {TopicRecord} record */
const hasCutField = ({ key, value, headers, decodedKey, decodedValue }) =>
  [key, value, decodedKey?.json, decodedValue?.json, ...headers.flatMap(header => [header.key, header.value])].some(isCut)

/** @param {TopicRecord} record */
export const placeOf = ({ partition, offset }) => `${partition}.${offset}`

/**
 * One record with its longest fields, unless it is gone.
 * @param {{ topic: string, partition: number | string, offset: number | string }} place
 * @param {AbortSignal} signal
 */
export async function readRecord ({ topic, partition, offset }, signal) {
  const range = { from: 'offset', at: offset, until: 'offset', untilAt: Number(offset) + 1 }
  const { items } = await readPage({ topic, partition, ...range, decode: true, fieldBytes: FIELD_BYTES_MAX }, 1, signal)
  return items.find(record => record.offset === Number(offset))
}

/** The rows of a topic's records. A row that stays is not drawn again, so it stays open. */
export class RecordTable {
  /** @type {TopicRecord[]} */
  records = []
  /** @type {Map<string, any>} */
  rows = new Map()
  body = h('div')

  /**
   * @param {string} topic
   * @param {{ value: string }} format
   */
  constructor (topic, format) {
    this.topic = topic
    this.format = format
    const head = h('div.record-line', h('span.number', 'Partition'), h('span.number', 'Offset'), ['Time (UTC)', 'Key', 'Value'].map(text => h('span', text)))
    this.element = h('div.scroll', { tabindex: 0 }, h('div.records', head, this.body))
  }

  /** @param {TopicRecord[]} records */
  show (records) {
    this.records = records
    const rows = new Map(records.map(record => [placeOf(record), this.rows.get(placeOf(record)) ?? recordRow(this.topic, record, this.format)]))
    for (const [place, row] of this.rows) if (!rows.has(place)) row.remove()
    this.rows = rows
    let next = this.body.firstChild
    for (const row of rows.values()) {
      if (row === next) next = row.nextSibling
      else this.body.insertBefore(row, next)
    }
  }

  redraw () {
    for (const row of this.rows.values()) row.draw()
  }

  /**
   * Saves the records as lines of JSON, with the keys of `ottla topic consume -o json`. Long ones are read again.
   * @param {AbortSignal} signal
   */
  async download (signal) {
    const lines = []
    for (const record of this.records) {
      const whole = hasCutField(record) && await readRecord({ ...record, topic: this.topic }, signal)
      lines.push(jsonLine(whole || record))
    }
    const href = URL.createObjectURL(new Blob(lines, { type: 'application/x-ndjson' }))
    h('a', { href, download: `${this.topic}.jsonl` }).click()
    setTimeout(() => URL.revokeObjectURL(href), 60_000)
  }
}

/**
 * @param {Bytes} field
 * @param {boolean} [fatal]
 */
const textOf = (field, fatal) => new TextDecoder('utf-8', { fatal, ignoreBOM: true }).decode(Uint8Array.from(atob(field.base64), one => one.charCodeAt(0)))

/**
 * A field as text, and also as Base64 if it is not UTF-8.
 * @param {string} name
 * @param {Bytes?} field
 */
function jsonField (name, field) {
  if (!field) return { [name]: null }
  try {
    return { [name]: textOf(field, true) }
  } catch {
    return { [name]: textOf(field), [`${name}Base64`]: field.base64 }
  }
}

/** @param {TopicRecord} record */
function jsonLine (record) {
  const { partition, offset, timestamp } = record
  const pair = (/** @type {{ key: Bytes?, value: Bytes? }} */ { key, value }) => ({ ...jsonField('key', key), ...jsonField('value', value) })
  const headerList = record.headers.map(pair)
  const headers = Object.fromEntries(headerList.map(({ key, value }) => [key, value]))
  const plain = JSON.stringify({ partition, offset, timestamp, ...pair(record), headers, headerList, isCut: hasCutField(record) || undefined })
  // Parsed numbers would lose digits.
  const decodings = Object.entries({ keyDecoded: record.decodedKey?.json, valueDecoded: record.decodedValue?.json })
    .map(([name, json]) => json && !isCut(json) ? `,"${name}":${textOf(json).replace(/[\r\n]/g, ' ')}` : '')
  return `${plain.slice(0, -1)}${decodings.join('')}}\n`
}

/**
 * @param {string} topic
 * @param {TopicRecord} record
 * @param {{ value: string }} format
 */
function recordRow (topic, record, format) {
  const { partition, offset, timestamp, headers } = record
  const sides = [{ name: 'Key', raw: record.key, decoding: record.decodedKey }, { name: 'Value', raw: record.value, decoding: record.decodedValue }]
  // Text and hex show the stored bytes.
  const shown = (/** @type {typeof sides[0]} */ { raw, decoding }) => (['auto', 'json'].includes(format.value) && decoding?.json) || raw
  /** @type {(name: string, field: Bytes?, decoding?: Decoding) => unknown} */
  const part = (name, field, decoding) => {
    const note = field && isCut(field) && h('p.muted', `The first part of ${bytes(field.size)}. The command above prints all of it.`)
    return [h('dt', name), h('dd', h(field ? 'pre' : 'pre.muted', decoded(field, format.value, true)), note, decoding && schemaNote(decoding))]
  }
  const row = h('details')
  const summary = h('summary.record-line')
  const parts = h('dl')
  const draw = () => {
    fill(summary, h('span.number', partition), h('span.number', offset), h('code', utc(timestamp)),
      sides.map(shown).map(field => h(field ? 'code' : 'code.muted', decoded(field, format.value, false))))
    fill(parts, row.open && [
      sides.map(side => part(side.name, shown(side), side.decoding)),
      headers.map(one => part(`Header ${decoded(one.key, 'text', false)}`, one.value)),
      h('dt', 'Link'), h('dd', link('records', { topic, partition, offset }, `Partition ${partition}, offset ${offset}`))
    ])
  }
  row.addEventListener('toggle', draw)
  row.append(summary, parts)
  draw()
  return Object.assign(row, { draw })
}

/**
 * The schema of a key or value, and the reason why it is not decoded.
 * @param {Decoding} decoding
 */
function schemaNote ({ schema, error }) {
  const version = schema?.subject && [', ', link('schemas', { subject: schema.subject, version: schema.version }, `${schema.subject}, version ${schema.version}`)]
  return [schema && h('p.muted', `${schema.schemaType} schema ${schema.id}`, version), error && message('warning', `not decoded: ${error}`)]
}
