// The records of a topic: pages, a search, the live end, and one record.

import { get, query as queryText } from '../api.js'
import { action } from '../dialog.js'
import { command, failure, field, fill, form, h, heading, link, message, select } from '../dom.js'
import { argument, count, counted, quoted } from '../format.js'
import { position } from '../position.js'
import { PAGE_RECORDS, Search, ask, byTime, pause, readNewest, readPage } from '../reader.js'
import { produceDialog } from './produce.js'
import { RecordTable, placeOf, readRecord } from './record-rows.js'

const SHOWN_MAX = 500
const FOLLOW_PAUSE_MS = 1000
/** The visited pages that are kept in each direction, so that the way back shows the same ones. */
const KEPT_PAGES_MAX = 20

const formats = () => select([['auto', 'Automatic'], ['text', 'Text'], ['json', 'JSON'], ['hex', 'Hex']])
const button = (text, onclick, disabled = false) => h('button', { type: 'button', onclick, disabled }, text)

export const records = start => start.topic && start.partition && start.offset ? oneRecord(start) : manyRecords(start)

function oneRecord ({ topic, partition, offset }) {
  const format = formats()
  const view = new RecordView({ topic }, format)
  const cli = h('div.row')
  const showCommand = (...more) => fill(cli, command(['ottla topic consume', `--partition ${quoted(partition)} --from ${quoted(offset)} --count 1 --exit`, ...more, argument(topic)].join(' ')))
  view.onDecoded = () => showCommand('--decode')
  showCommand()
  view.run(async signal => {
    const record = await readRecord({ topic, partition, offset }, signal)
    if (!record) throw Object.assign(new Error('no committed record has this offset; retention or compaction may have removed it'), { status: 409 })
    view.show([record])
    view.table.body.firstChild.open = true
  })
  const around = link('records', { topic, partition, from: 'offset', at: offset }, 'Browse from here')
  return [heading(`Record ${offset} of ${topic}, partition ${partition}`, around, cli), h('div.card', h('div.row', field('Show as', format)), view.element)]
}

function manyRecords (start) {
  const names = h('datalist', { id: 'topic-names' })
  const topic = h('input', { list: names.id, value: start.topic, required: true, autocomplete: 'off' })
  const partition = h('input', { type: 'number', min: 0, placeholder: 'all', value: start.partition })
  const from = position('From', [['last', 'Newest'], ['start', 'Oldest']], { kind: start.from, at: start.at })
  const until = position('Until', [['end', 'End']], { kind: start.until, at: start.untilAt, labels: ['Before', 'Before (UTC)'] })
  const range = h('fieldset', until.fields)
  const filter = h('input', { type: 'search', placeholder: 'Text in key, value or header', value: start.filter })
  const format = formats()
  const [cli, results] = [h('div.row', command('ottla topic consume TOPIC')), h('div.card', h('p.empty', 'Choose a topic.'))]
  const follow = h('button', { type: 'button', 'aria-pressed': 'false' }, 'Follow')
  let view
  const read = isLive => {
    const first = isLive ? { kind: 'end', cli: 'end' } : from.read()
    const last = isLive || range.hidden || until.read().kind === 'end' ? {} : until.read()
    const query = { topic: topic.value.trim(), partition: partition.value || null, from: first.kind, at: first.at, until: last.kind, untilAt: last.at, filter: filter.value || null }
    const showCommand = (...more) => fill(cli, command(consumeCommand(query, first.cli, last.cli, more)))
    showCommand()
    history.replaceState(null, '', `#/records?${queryText(query)}`)
    follow.ariaPressed = isLive
    view?.stop()
    view = new (isLive ? LiveView : query.filter ? SearchView : PageView)({ ...query, decode: true }, format)
    view.onDecoded = () => showCommand('--decode')
    view.onEnded = () => { follow.ariaPressed = false }
    fill(results, view.element)
    view.begin()
  }
  follow.addEventListener('click', () => {
    if (follow.ariaPressed === 'true') view.stop()
    else if (controls.reportValidity()) read(true)
  })
  suggest(topic, names)
  const controls = form('form.row', () => read(false), field('Topic', topic), names, field('Partition', partition), from.fields, range,
    field('Filter', filter), field('Show as', format), h('button.primary', 'Read'), follow)
  const showRange = () => { range.hidden = range.disabled = from.read().kind === 'last' }
  controls.addEventListener('change', showRange)
  showRange()
  if (start.topic) read(false)
  const produce = async () => {
    if (topic.reportValidity() && await produceDialog(topic.value.trim()) && follow.ariaPressed !== 'true') read(false)
  }
  return [heading('Records', cli, action('Produce', produce)), h('div.card', controls), results]
}

/** The command that prints the same records as a query's first page, or as its search. */
function consumeCommand ({ topic, partition, from, filter }, first, last, more) {
  const end = last ? `--until ${last}` : from !== 'end' && '--exit'
  const range = from !== 'last' ? [`--from ${first}`, end] : [filter ? '--exit' : `--last ${PAGE_RECORDS}`]
  const flags = [...range, partition && `--partition ${partition}`, filter && '--print-key --print-headers', ...more]
  return `ottla topic consume ${flags.filter(Boolean).join(' ')} ${argument(topic)}${filter ? ` | grep -aF -e ${quoted(filter)}` : ''}`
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

/** Records below a line of facts and buttons. It runs one task at a time, which ends when the person leaves the page. */
class RecordView {
  status = h('div.stack')
  skipped = []

  constructor (query, format) {
    this.query = query
    this.isNewestFirst = ['last', 'end'].includes(query.from)
    this.table = new RecordTable(query.topic, format)
    this.element = h('div.stack', this.status, this.table.element)
    format.addEventListener('change', () => this.element.isConnected && this.table.redraw())
  }

  async run (task) {
    if (this.running) return
    const running = this.running = new AbortController()
    addEventListener('hashchange', () => running.abort(), { signal: running.signal })
    this.error = null
    this.report()
    await task(running.signal).catch(error => { this.error = running.signal.aborted ? null : error })
    running.abort()
    this.running = null
    this.report()
  }

  stop () {
    this.running?.abort()
  }

  show (records) {
    const sorted = byTime(records)
    this.table.show(this.isNewestFirst ? sorted.reverse() : sorted)
    if (this.element.isConnected && records.some(record => record.decodedKey?.json || record.decodedValue?.json)) this.onDecoded()
  }

  facts () { return [] }
  buttons () { return [] }
  progress () { return null }

  report () {
    const shown = this.table.records.length
    const facts = [counted(shown, 'record'), ...this.facts()].filter(Boolean).join(' · ')
    const download = button('Download', () => this.run(signal => this.table.download(signal)), !shown || Boolean(this.running))
    fill(this.status, this.error && failure(this.error), this.skipped.slice(-5).map(text => message('warning', `skipped ${text}`)),
      h('div.row.spread', h('div.row', h('span.muted', facts), this.progress()), h('div.row', this.buttons(), download)))
    this.status.ariaBusy = this.running && !(this instanceof LiveView) ? 'true' : null
  }
}

/** One page at a time. Neighbouring pages meet in every partition, so each record is on exactly one. */
class PageView extends RecordView {
  kept = { older: [], newer: [] }

  begin () {
    const { from } = this.query
    this.run(async signal => this.turnTo(await (from === 'last' ? readNewest(this.query, null, signal) : readPage(this.query, PAGE_RECORDS, signal))))
  }

  turnTo (page) {
    this.page = page
    this.skipped = page.skipped
    this.show(page.items)
  }

  turn (direction) {
    const { topic, decode } = this.query
    const isOlder = direction === 'older'
    this.run(async signal => {
      const read = () => isOlder ? readNewest({ topic, decode }, this.page.start, signal) : readPage({ topic, decode, cursor: this.page.next }, PAGE_RECORDS, signal)
      const page = this.kept[direction].pop() ?? await read()
      if (!page.items.length && !page.skipped.length) return Object.assign(this.page, isOlder ? { earlier: 0 } : { later: 0 })
      const behind = isOlder ? 'newer' : 'older'
      this.kept[behind] = [...this.kept[behind], this.page].slice(-KEPT_PAGES_MAX)
      this.turnTo(page)
    })
  }

  facts () {
    if (this.running || !this.page) return [this.running ? 'reading…' : 'stopped']
    // The offsets of this topic are times.
    const amount = offsets => this.query.topic === '__consumer_offsets' ? 'some' : counted(offsets, 'offset')
    return [this.page.later ? `${amount(this.page.later)} newer` : 'at the end', this.page.earlier > 0 && `${amount(this.page.earlier)} older`]
  }

  buttons () {
    const turns = [button('Older', () => this.turn('older'), !this.page?.earlier), button('Newer', () => this.turn('newer'), !this.page)]
    return this.isNewestFirst ? turns.reverse() : turns
  }
}

/** The matches of a whole range. It pauses when the page is full. */
class SearchView extends RecordView {
  begin () {
    this.search ??= new Search(this.query)
    if (this.isFull()) this.show([])
    this.run(async signal => {
      while (!this.search.isDone && !this.isFull()) {
        const { items, skipped } = await this.search.next(signal)
        this.skipped = [...this.skipped, ...skipped].slice(-5)
        this.show([...this.table.records, ...items])
        this.report()
      }
    })
  }

  isFull () {
    return this.table.records.length >= SHOWN_MAX
  }

  facts () {
    const { scanned, share, isDone } = this.search
    const part = `${Math.floor(100 * share)}% of the range${this.running ? '' : ', paused'}`
    return [`${count(scanned)} searched`, isDone ? 'the whole range' : part]
  }

  progress () {
    return !this.search.isDone && h('progress', { value: this.search.share, 'aria-label': 'Searched part' })
  }

  buttons () {
    if (this.search.isDone) return []
    return this.running ? button('Pause', () => this.stop()) : button(this.isFull() ? 'Next matches' : 'Continue', () => this.begin())
  }
}

/** The records that arrive. */
class LiveView extends RecordView {
  scanned = 0

  async begin () {
    this.isLive = true
    await this.run(async signal => {
      for (;;) {
        this.error = await ask({ ...this.query, limit: SHOWN_MAX }, signal).then(reply => this.add(reply), error => error)
        if (signal.aborted || this.error?.status < 500) throw this.error
        this.report()
        await pause(FOLLOW_PAUSE_MS)
      }
    })
    this.isLive = false
    this.report()
    if (this.element.isConnected) this.onEnded()
  }

  add ({ items, cursor, scanned, skipped, isAtEnd, place }) {
    // A topic can be faster than a page. A filter must see every record; without one, following skips ahead.
    const skips = place && !isAtEnd && !this.query.filter
    Object.assign(this.query, skips ? { cursor: null, from: 'last', at: SHOWN_MAX / 2 } : { cursor })
    this.hasSkipped ||= skips
    this.scanned += scanned
    this.skipped = [...this.skipped, ...skipped].slice(-5)
    const fresh = byTime(items.filter(record => !this.table.rows.has(placeOf(record)))).reverse()
    this.table.show([...fresh, ...this.table.records].slice(0, SHOWN_MAX))
    if (this.element.isConnected && items.some(record => record.decodedKey?.json || record.decodedValue?.json)) this.onDecoded()
  }

  facts () {
    return [this.query.filter && `${count(this.scanned)} searched`, this.hasSkipped && 'a sample: the topic is faster than this page', this.isLive && 'following']
  }
}
