// The records of a topic: seek, filter and follow.

import { get } from '../api.js'
import { command, failure, field, fill, form, h, heading, link, message, select } from '../dom.js'
import { argument, bytes, count, counted, decoded, quoted, utc } from '../format.js'
import { position } from '../position.js'

const PAGE_RECORDS = 50
const SHOWN_MAX = 500
const FOLLOW_PAUSE_MS = 1000
/** The requests of one search, after which a person decides whether it continues. Each can cost GETs. */
const SEARCH_REQUESTS_MAX = 10

export function records (start) {
  const names = h('datalist', { id: 'topic-names' })
  const topic = h('input', { list: names.id, value: start.topic, required: true, autocomplete: 'off' })
  const partition = h('input', { type: 'number', min: 0, placeholder: 'all', value: start.partition })
  const from = position('From', [['last', 'Newest'], ['start', 'Oldest']])
  const filter = h('input', { type: 'search', placeholder: 'Text in key, value or header' })
  const format = select([['auto', 'Automatic'], ['text', 'Text'], ['json', 'JSON'], ['hex', 'Hex']])
  const [cli, results] = [h('div.row', command('ottla topic consume TOPIC')), h('div.card', h('p.empty', 'Choose a topic.'))]
  const follow = h('button', { type: 'button', 'aria-pressed': 'false' }, 'Follow')
  let reader
  const read = isLive => {
    const { kind, at, cli: place } = isLive ? { kind: 'end', cli: 'end' } : from.read()
    const query = { topic: topic.value.trim(), partition: partition.value || null, from: kind, filter: filter.value, decode: true }
    const flags = [kind === 'last' ? `--last ${PAGE_RECORDS}` : `--from ${place}${isLive ? '' : ' --exit'}`, query.partition && `--partition ${query.partition}`]
    const grep = query.filter && ` | grep -F -e ${quoted(query.filter)}`
    const showCommand = (...more) => fill(cli, command(`ottla topic consume ${[...flags, ...more].filter(Boolean).join(' ')} ${argument(query.topic)}${grep}`))
    showCommand()
    history.replaceState(null, '', `#/records?${new URLSearchParams({ topic: query.topic, partition: partition.value })}`)
    follow.ariaPressed = isLive
    reader = new RecordReader({ ...query, at: kind === 'last' ? PAGE_RECORDS : at }, format, isLive, () => showCommand('--decode'))
    fill(results, reader.element)
  }
  follow.addEventListener('click', () => {
    if (reader?.isLive) follow.ariaPressed = reader.isLive = false
    else if (controls.reportValidity()) read(true)
  })
  format.addEventListener('change', () => reader?.redraw())
  suggest(topic, names)
  const controls = form('form.row', () => read(false), field('Topic', topic), names, field('Partition', partition), from.fields,
    field('Filter', filter), field('Show as', format), h('button.primary', 'Read'), follow)
  if (start.topic) read(false)
  return [heading('Records', cli), h('div.card', controls), results]
}

function suggest (input, names) {
  let typing
  const load = async () => {
    const found = await get('topics', { search: input.value, limit: 20 }).catch(() => ({ items: [] }))
    fill(names, found.items.map(({ name }) => h('option', { value: name })))
  }
  input.addEventListener('focus', load)
  input.addEventListener('input', () => {
    clearTimeout(typing)
    typing = setTimeout(load, 200)
  })
}

/** One read from a position on. It ends when its element leaves the page. */
class RecordReader {
  rows = h('div')
  status = h('div.stack', { 'aria-busy': true }, h('p.muted', 'Reading…'))
  skipped = []
  scanned = 0

  constructor (query, format, isLive, onDecoded) {
    Object.assign(this, { query, format, isLive, onDecoded, isNewestFirst: ['last', 'end'].includes(query.from) })
    const head = h('div.record-line', h('span.number', 'Partition'), h('span.number', 'Offset'), ['Time (UTC)', 'Key', 'Value'].map(text => h('span', text)))
    const lines = h('div.scroll', { tabindex: 0 }, h('div.records', head, this.rows))
    this.element = h('div.stack', this.isNewestFirst ? [this.status, lines] : [lines, this.status])
    this.read()
  }

  async read () {
    if (this.isReading) return
    this.isReading = true
    for (let found = 0, requests = 1; ; requests++) {
      const limit = this.isLive ? SHOWN_MAX : PAGE_RECORDS - found
      const page = await get('records', { ...this.query, limit }).catch(error => ({ error, items: [] }))
      if (!page.error) this.add(page)
      found += page.items.length
      this.report(page)
      if (this.isLive) await new Promise(resolve => setTimeout(resolve, FOLLOW_PAUSE_MS))
      const isDone = page.error || page.isAtEnd || found >= PAGE_RECORDS || requests >= SEARCH_REQUESTS_MAX
      if (!this.element.isConnected || page.error?.status < 500 || (isDone && !this.isLive)) {
        this.isReading = false
        return this.report(page)
      }
    }
  }

  add ({ items, cursor, scanned, skipped, isAtEnd }) {
    // A topic can be faster than a page. A filter must see every record; without one, following skips ahead.
    const skips = this.isLive && !isAtEnd && !this.query.filter
    Object.assign(this.query, skips ? { cursor: null, from: 'last', at: SHOWN_MAX / 2 } : { cursor })
    this.hasSkipped ||= skips
    this.scanned += scanned
    if (this.element.isConnected && items.some(record => record.decodedKey?.json || record.decodedValue?.json)) this.onDecoded()
    this.skipped = [...this.skipped, ...skipped].slice(-5)
    const isOnePartition = items.every(one => one.partition === items[0].partition)
    const shown = new Set([...this.rows.children].map(row => row.dataset.place))
    for (const record of isOnePartition ? items : items.toSorted((one, other) => one.timestamp - other.timestamp)) {
      if (!shown.has(place(record))) this.rows[this.isNewestFirst ? 'prepend' : 'append'](recordRow(record, this.format))
    }
    while (this.rows.childElementCount > SHOWN_MAX) this.rows[this.isNewestFirst ? 'lastChild' : 'firstChild'].remove()
  }

  report ({ error, isAtEnd }) {
    const facts = [
      counted(this.rows.childElementCount, 'record'),
      this.query.filter && `${count(this.scanned)} searched`,
      this.hasSkipped && 'a sample: the topic is faster than this page',
      this.isLive ? 'following' : isAtEnd && 'at the end'
    ]
    const more = !this.isLive && h('button', { onclick: () => this.read() }, isAtEnd ? 'Check for more' : 'Continue')
    fill(this.status, error && failure(error), this.skipped.map(text => message('warning', `skipped ${text}`)),
      h('div.row.spread', h('span.muted', facts.filter(Boolean).join(' · ')), more))
    this.status.removeAttribute('aria-busy')
  }

  redraw () {
    for (const row of this.rows.children) row.draw()
  }
}

const place = ({ partition, offset, timestamp }) => [partition, offset, timestamp].join()

function recordRow (record, format) {
  const { partition, offset, timestamp, headers } = record
  const sides = [{ name: 'Key', raw: record.key, decoding: record.decodedKey }, { name: 'Value', raw: record.value, decoding: record.decodedValue }]
  // Text and hex show the stored bytes.
  const shown = ({ raw, decoding }) => (['auto', 'json'].includes(format.value) && decoding?.json) || raw
  const part = (name, bytesOf, decoding) => {
    const isCut = bytesOf && atob(bytesOf.base64).length < bytesOf.size
    const note = isCut && h('p.muted', `The first part of ${bytes(bytesOf.size)}. The command above prints all of it.`)
    return [h('dt', name), h('dd', h(bytesOf ? 'pre' : 'pre.muted', decoded(bytesOf, format.value, true)), note, decoding && schemaNote(decoding))]
  }
  const row = h('details', { 'data-place': place(record), ontoggle: () => row.draw() })
  row.draw = () => fill(row,
    h('summary.record-line', h('span.number', partition), h('span.number', offset), h('code', utc(timestamp)),
      sides.map(shown).map(bytesOf => h(bytesOf ? 'code' : 'code.muted', decoded(bytesOf, format.value, false)))),
    row.open && h('dl', sides.map(side => part(side.name, shown(side), side.decoding)), headers.map(one => part(`Header ${decoded(one.key, 'text', false)}`, one.value))))
  row.draw()
  return row
}

/** The schema of a key or value, and the reason why it is not decoded. */
function schemaNote ({ schema, error }) {
  const version = schema?.subject && [', ', link('schemas', { subject: schema.subject, version: schema.version }, `${schema.subject}, version ${schema.version}`)]
  return [schema && h('p.muted', `${schema.schemaType} schema ${schema.id}`, version), error && message('warning', `not decoded: ${error}`)]
}
