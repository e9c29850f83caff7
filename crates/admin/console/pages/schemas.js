// The subjects of the schema registry, and the versions of one subject with their differences.

import { get } from '../api.js'
import { action } from '../dialog.js'
import { difference } from '../diff.js'
import { badge, card, command, failure, field, fill, h, heading, link, select, table, tiles } from '../dom.js'
import { argument, count, counted, indented, utc } from '../format.js'
import { list } from '../list.js'
import { deleteSchemaDialog, registerDialog } from './schema-forms.js'

/**
 * @typedef {{ subject?: string, version?: string, base?: string }} PageQuery
 * @typedef {{ subject: string, version: number, id: number, schemaType: string, timestamp: number }} Summary
 * @typedef {{ name: string, subject: string, version: number }} Reference
 * @typedef {Summary & { guid: string, isDeleted: boolean, references: Reference[], schema: string }} Schema
 *
 * @typedef {object} Subject
 * @property {number[]} versions
 * @property {number[]} deletedVersions
 * @property {string} compatibility
 * @property {boolean} hasOwnCompatibility
 * @property {string} mode
 * @property {boolean} hasOwnMode
 * @property {boolean} normalize
 * @property {string | null} alias
 */

/**
 * @template Row
 * @typedef {[title: string, cell: (row: Row) => unknown]} Column
 */

/** The unchanged lines that are shown on each side of a change. */
const CONTEXT_LINES = 8

/** @param {PageQuery} query */
export const schemas = query => query.subject ? oneSubject(query.subject, query) : allSubjects()

function allSubjects () {
  /** @type {Column<Summary>[]} */
  const columns = [
    ['Subject', ({ subject }) => link('schemas', { subject }, subject)],
    ['Format', latest => latest.schemaType],
    ['>Latest version', latest => latest.version],
    ['>Id', latest => latest.id],
    ['Registered (UTC)', latest => h('code', utc(latest.timestamp))]
  ]
  const register = action('Register schema', () => registerDialog(), '.primary')
  return [heading('Schemas', command('ottla schema list'), register), list('subjects', columns, { empty: 'There is no subject that you may see.' })]
}

/**
 * @param {string} name
 * @param {PageQuery} query
 */
function oneSubject (name, query) {
  const cli = h('div.row')
  const body = h('div.stack', { 'aria-busy': true }, h('p.empty', 'Loading…'))
  get('subject', { subject: name })
    .then(subject => [settings(subject, name), versions(subject, query, cli)], failure)
    .then(children => {
      fill(body, children)
      body.removeAttribute('aria-busy')
    })
  return [heading(name, cli), body]
}

/**
 * @param {Subject} subject
 * @param {string} name
 */
function settings (subject, name) {
  /** @type {(value: string, isOwn: boolean) => unknown} */
  const setting = (value, isOwn) => [h('code', value), ' ', badge(isOwn ? 'notice' : 'neutral', isOwn ? 'set' : 'inherited')]
  const alias = subject.alias && subjectBeside(name, subject.alias)
  return tiles([
    ['Versions', [count(subject.versions.length), ' ', subject.deletedVersions.length > 0 && badge('neutral', `${count(subject.deletedVersions.length)} deleted`)]],
    ['Compatibility', setting(subject.compatibility, subject.hasOwnCompatibility)],
    ['Mode', setting(subject.mode, subject.hasOwnMode)],
    ['Normalized', h('code', subject.normalize ? 'yes' : 'no')],
    ...alias ? [['Alias of', link('schemas', { subject: alias }, h('code', alias))]] : []
  ])
}

/**
 * The full name of a subject that another one names. It is in the same context, unless it has its own.
 * @param {string} subject
 * @param {string} other
 */
const subjectBeside = (subject, other) => other.startsWith(':.') ? other : (subject.match(/^:\.[^:]*:/)?.[0] ?? '') + other

/**
 * @param {Subject} subject
 * @param {PageQuery} query
 * @param {Element} cli
 */
function versions (subject, query, cli) {
  const deleted = new Set(subject.deletedVersions)
  const numbers = [...subject.versions, ...deleted].sort((left, right) => right - left)
  const options = numbers.map(number => [number, deleted.has(number) ? `${number} (deleted)` : number])
  const version = select(options)
  const base = select([['', 'Nothing'], ...options])
  const previous = () => numbers.find(number => number < Number(version.value)) ?? ''
  version.value = numbers.includes(Number(query.version)) ? query.version : subject.versions.at(-1) ?? numbers[0]
  // A link to one version shows all of it.
  base.value = numbers.includes(Number(query.base)) ? query.base : query.version ? '' : previous()
  const view = h('div.stack')
  const buttons = h('div.row')
  let latest = 0
  const show = async () => {
    const own = ++latest
    view.setAttribute('aria-busy', 'true')
    const flags = `--version ${version.value}${deleted.has(Number(version.value)) ? ' --deleted' : ''}`
    fill(cli, command(`ottla schema get ${flags} ${argument(query.subject)}`))
    /** @param {string} number */
    const read = number => number && get('schema', { subject: query.subject, version: number })
    fill(buttons)
    const { children, actions } = await Promise.all([read(version.value), read(base.value)]).then(
      ([shown, older]) => ({ children: schemaView(shown, older), actions: changes(subject, shown) }),
      error => ({ children: failure(error), actions: [] }))
    if (own !== latest) return
    fill(view, children)
    fill(buttons, actions)
    view.removeAttribute('aria-busy')
  }
  const change = () => {
    history.replaceState(null, '', `#/schemas?${new URLSearchParams({ ...query, version: version.value, base: base.value })}`)
    show()
  }
  version.addEventListener('change', () => {
    if (base.value) base.value = previous()
    change()
  })
  base.addEventListener('change', change)
  show()
  return card(['Schema', buttons], h('div.row', field('Version', version), field('Compare with', base)), view)
}

/**
 * The buttons beside a version. They act on the subject of that version, which is another one on the page of an alias.
 * @param {Subject} subject
 * @param {Schema} shown
 */
function changes ({ versions, deletedVersions }, shown) {
  const name = shown.subject
  const isDeleted = versions.length === 0
  const isOnly = versions.length + deletedVersions.length === 1
  const deleteVersion = () => deleteSchemaDialog({ subject: name, version: shown.version, permanent: shown.isDeleted }, 1, isOnly)
  const deleteSubject = () => deleteSchemaDialog({ subject: name, permanent: isDeleted }, versions.length || deletedVersions.length, true)
  return [
    action('New version', () => registerDialog({ ...shown, schema: textOf(shown) })),
    action(shown.isDeleted ? 'Delete version permanently' : 'Delete version', deleteVersion, '.risky'),
    action(isDeleted ? 'Delete subject permanently' : 'Delete subject', deleteSubject, '.risky')
  ]
}

/** @param {Schema} shown */
const textOf = ({ schemaType, schema }) => schemaType === 'PROTOBUF' ? schema : indented(schema)

/**
 * The references come first, since two versions can differ in nothing else.
 * @param {Schema} shown
 */
const comparedText = shown => shown.references.map(({ name, subject, version }) => `// ${name}: ${subject}, version ${version}\n`).join('') + textOf(shown)

/**
 * @param {Schema} shown
 * @param {Schema | ''} older
 */
function schemaView (shown, older) {
  const facts = [shown.schemaType, `id ${shown.id}`, `GUID ${shown.guid}`, `registered ${utc(shown.timestamp)} UTC`]
  /** @type {Column<Reference>[]} */
  const columns = [
    ['Reference', reference => h('code', reference.name)],
    ['Subject', ({ subject, version }) => link('schemas', { subject: subjectBeside(shown.subject, subject), version }, subject)],
    ['>Version', reference => reference.version]
  ]
  return [
    h('p.muted', facts.join(' · '), shown.isDeleted && [' ', badge('warning', 'deleted')]),
    shown.references.length > 0 && table(columns, shown.references),
    older ? differenceView(older, shown) : h('div.schema', h('pre', textOf(shown)))
  ]
}

/**
 * @param {Schema} older
 * @param {Schema} shown
 */
function differenceView (older, shown) {
  const runs = difference(comparedText(older), comparedText(shown))
  /** @param {import('../diff.js').Change} kind */
  const total = kind => runs.reduce((sum, run) => sum + (run.kind === kind ? run.lines.length : 0), 0)
  /** @type {(mark: string, lines: string[]) => string} */
  const marked = (mark, lines) => lines.map(line => `${mark} ${line}`).join('\n')
  const elements = runs.map(({ kind, lines }, at) => {
    if (kind === 'added') return h('ins', h('pre', marked('+', lines)))
    if (kind === 'removed') return h('del', h('pre', marked('-', lines)))
    const start = at === 0 ? 0 : CONTEXT_LINES
    const end = lines.length - (at === runs.length - 1 ? 0 : CONTEXT_LINES)
    if (end - start < CONTEXT_LINES) return h('pre', marked(' ', lines))
    return [
      h('pre', marked(' ', lines.slice(0, start))),
      h('details', h('summary.muted', counted(end - start, 'unchanged line')), h('pre', marked(' ', lines.slice(start, end)))),
      h('pre', marked(' ', lines.slice(end)))
    ]
  })
  const summary = `${counted(total('added'), 'line')} added and ${count(total('removed'))} removed, from version ${older.version} to ${shown.version}`
  return [h('p', summary), h('div.schema', elements)]
}
