// The form that stores one record.

import { request } from '../api.js'
import { dialog, notify, pairs } from '../dialog.js'
import { command, field, fill, h } from '../dom.js'
import { argument, quoted } from '../format.js'

/**
 * @typedef {{ subject: string, version: number? }} EncodingSchema
 *
 * @typedef {object} TypedRecord
 * @property {string} topic
 * @property {number?} partition
 * @property {string?} key
 * @property {string?} value
 * @property {EncodingSchema?} keySchema
 * @property {EncodingSchema?} valueSchema
 * @property {{ key: string, value: string }[]} headers
 */

/** Separators of key and value, of which the command takes one that the key lacks. */
const SEPARATORS = [':', '|', '#', '~']

/**
 * Reads `SUBJECT` or `SUBJECT@VERSION`, as the command does.
 * @param {string} text
 * @returns {EncodingSchema?}
 */
function schemaOf (text) {
  const [, subject, version] = text.trim().match(/^(.+?)(?:@(\d+|latest))?$/) ?? []
  return subject ? { subject, version: /\d/.test(version ?? '') ? Number(version) : null } : null
}

/** @type {(flag: string, schema: EncodingSchema?) => string?} */
const schemaFlag = (flag, schema) => schema && `${flag}=${quoted(`${schema.subject}@${schema.version ?? 'latest'}`)}`

/**
 * The command that stores the same record. It has no way to write a tombstone or a line break.
 * @param {TypedRecord} record
 */
function produceCommand ({ topic, partition, key, value, keySchema, valueSchema, headers }) {
  const separator = SEPARATORS.find(one => !key?.includes(one))
  if (value === null || !separator || /[\r\n]/.test(value) || headers.some(header => !/^[^=]+$/.test(header.key))) return null
  const flags = [
    partition !== null && `--partition ${partition}`,
    key !== null && `--key-separator ${quoted(separator)}`,
    key !== null && schemaFlag('--key-schema', keySchema),
    schemaFlag('--value-schema', valueSchema),
    ...headers.map(header => `--header=${quoted(`${header.key}=${header.value}`)}`)
  ]
  const line = key === null ? value : key + separator + value
  return command(`printf '%s\\n' ${quoted(line)} | ${['ottla topic produce', ...flags.filter(Boolean), argument(topic)].join(' ')}`)
}

/** @param {string} topic */
export function produceDialog (topic) {
  const key = h('input', { placeholder: 'none', autocomplete: 'off' })
  const partition = h('input', { type: 'number', min: 0, placeholder: 'by key' })
  const value = h('textarea', { rows: 6, spellcheck: 'false' })
  const subjects = h('datalist', { id: 'topic-subjects' }, ['value', 'key'].map(part => h('option', { value: `${topic}-${part}` })))
  const schemaInput = () => h('input', { placeholder: 'none', autocomplete: 'off', list: subjects.id })
  const keySchema = schemaInput()
  const valueSchema = schemaInput()
  const tombstone = h('input', { type: 'checkbox' })
  const headers = pairs('header')
  const cli = h('div.row')
  /** @returns {TypedRecord} */
  const read = () => ({
    topic,
    partition: partition.value === '' ? null : Number(partition.value),
    key: key.value || null,
    value: tombstone.checked ? null : value.value,
    keySchema: schemaOf(keySchema.value),
    valueSchema: schemaOf(valueSchema.value),
    headers: headers.read().map(([key, value]) => ({ key, value }))
  })
  const update = () => {
    value.disabled = tombstone.checked
    fill(cli, produceCommand(read()))
  }
  const fields = h('div.stack', { oninput: update, onclick: update },
    h('div.row.pair', field('Key', key), field('Partition', partition)), field('Value', value),
    h('label.row', tombstone, 'No value: a tombstone, which deletes the key from a compacted topic'),
    h('div.row.pair', field('Schema of the key', keySchema), field('Schema of the value', valueSchema)), subjects,
    h('p.muted', 'A schema is a subject, or SUBJECT@VERSION. It encodes the JSON that you type.'), headers.element)
  const submit = async () => {
    const stored = await request('POST', 'records', read())
    notify(`stored at offset ${stored.offset} of partition ${stored.partition}`)
  }
  update()
  return dialog(`Produce to ${topic}`, [fields, cli], { button: 'Produce record', submit })
}
