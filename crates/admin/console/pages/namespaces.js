// All namespaces, and one namespace.

import { get, live, query, request } from '../api.js'
import { action, dialog, notify, pairs } from '../dialog.js'
import { badge, card, command, failure, field, fill, h, heading, link, message, table, tiles } from '../dom.js'
import { bytes, count, dollars, rate } from '../format.js'
import { list } from '../list.js'
import { isInside, switchNamespace } from '../scope.js'

/**
 * @typedef {{ name: string, clusterId: string, isDeleting: boolean, limits: Record<string, string> }} Namespace
 * @typedef {{ count: number, names: string[] }} CountedNames
 * @typedef {{ key: string, value: string, storedBytes: number, producedBytesPerSecond: number, dollarsPerMonth: number }} TagFigures
 * @typedef {{ usage: Record<string, number>, dollarsPerMonth: number, tags: TagFigures[] }} Figures
 * @typedef {Namespace & Record<'topics' | 'aliases' | 'groups' | 'transactionalIds' | 'subjects' | 'tables' | 'users', CountedNames>
 *   & Record<'partitions' | 'acls' | 'quotas' | 'tokens', number> & { figures: Figures? }} Inventory
 */

const SHOWN_NAMES_MAX = 10
const LIMIT_HINT = 'Bytes take units, such as 10MiB. A limit without a value is removed.'

/** @param {{ name?: string }} parameters */
export const namespaces = ({ name }) => name ? oneNamespace(name) : allNamespaces()

/** @param {Namespace} namespace */
const stateBadge = ({ isDeleting }) => isDeleting ? badge('warning', 'deleting') : badge('healthy', 'active')

/** @param {Namespace} namespace */
const enterButton = ({ name, isDeleting }) => !isInside() && !isDeleting && name !== 'default' &&
  h('button.plain', { onclick: () => switchNamespace(name), 'aria-label': `Enter ${name}` }, 'Enter')

/**
 * @param {string} limit
 * @param {string | number | undefined} value
 */
function amount (limit, value) {
  if (value === undefined) return '–'
  const spoken = limit.endsWith('bytes.per.second') ? rate : limit.endsWith('bytes') ? bytes : count
  return spoken(Number(value))
}

function allNamespaces () {
  /** @type {[string, (namespace: Namespace) => unknown][]} */
  const columns = [
    ['Namespace', ({ name }) => link('namespaces', { name }, name)],
    ['State', stateBadge],
    ['Cluster id', ({ clusterId }) => h('code', clusterId)],
    ['>Limits', ({ limits }) => count(Object.keys(limits).length)],
    ['>Work inside', enterButton]
  ]
  const create = !isInside() && action('Create namespace', () => limitsDialog(), '.primary')
  return [heading('Namespaces', command('ottla namespace list'), create), list('namespaces', columns, {})]
}

/** @param {string} [existing] Without one, the dialog creates a namespace. */
async function limitsDialog (existing) {
  /** @type {{ items: { name: string, documentation: string }[] }} */
  const known = await get('namespace-limits').catch(() => ({ items: [] }))
  const names = h('datalist', { id: 'limit-names' }, known.items.map(limit => h('option', { value: limit.name }, limit.documentation)))
  const name = h('input', { required: true, autocomplete: 'off' })
  const rows = pairs('limit', names.id)
  const submit = async () => {
    const entries = rows.read().map(([limit, value]) => [limit.trim(), value.trim() || null])
    const limits = Object.fromEntries(entries)
    if (Object.keys(limits).length < entries.length) throw new Error('a limit is given twice; remove one')
    const changed = await request(existing ? 'PUT' : 'POST', 'namespace', { name: existing ?? name.value.trim(), limits })
    notify(existing ? `changed the limits of ${existing}` : `created ${changed.name}`)
    location.hash = `#/namespaces?${query({ name: changed.name })}`
  }
  const fields = [!existing && field('Name', name), names, rows.element, h('p.muted', LIMIT_HINT)]
  return dialog(existing ? `Change limits of ${existing}` : 'Create a namespace', fields, { button: existing ? 'Change' : 'Create', submit })
}

/** @param {Inventory} inventory */
function contentsTable (inventory) {
  const { topics, partitions, aliases, groups, transactionalIds, subjects, tables, users, acls, quotas, tokens } = inventory
  const kinds = {
    Topics: topics,
    Partitions: partitions,
    Aliases: aliases,
    Groups: groups,
    'Transactional ids': transactionalIds,
    Subjects: subjects,
    Tables: tables,
    Users: users,
    ACLs: acls,
    Quotas: quotas,
    'Delegation tokens': tokens
  }
  const rows = Object.entries(kinds).map(([kind, items]) => ({ kind, ...(typeof items === 'number' ? { count: items, names: [] } : items) }))
  /** @type {[string, (row: CountedNames & { kind: string }) => unknown][]} */
  const columns = [
    ['Kind', row => row.kind],
    ['>Count', row => count(row.count)],
    ['Names', ({ names }) => names.slice(0, SHOWN_NAMES_MAX).join(', ') + (names.length > SHOWN_NAMES_MAX ? ', …' : '')]
  ]
  return table(columns, rows.filter(row => row.count > 0), { empty: 'The namespace is empty.' })
}

/** @param {Inventory} inventory */
function limitsTable ({ limits, figures }) {
  const usage = figures?.usage ?? {}
  /** @type {[string, (limit: string) => unknown][]} */
  const columns = [
    ['Limit', limit => h('code', limit)],
    ['>Value', limit => amount(limit, limits[limit])],
    ['>Used', limit => amount(limit, usage[limit.replace(/^(soft|guaranteed)\./, '')])]
  ]
  return table(columns, [...new Set([...Object.keys(limits), ...Object.keys(usage)])], { empty: 'No limits.' })
}

/** @type {[string, (tag: TagFigures) => unknown][]} */
const TAG_COLUMNS = [
  ['Tag', tag => `${tag.key}=${tag.value}`],
  ['>Size', tag => bytes(tag.storedBytes)],
  ['>Produced', tag => rate(tag.producedBytesPerSecond)],
  ['>Cost per month', tag => dollars(tag.dollarsPerMonth)]
]

/** @param {string} name */
async function deleteDialog (name) {
  /** @type {Inventory} */
  const inventory = await get('namespace', { name })
  const submit = async () => {
    await request('DELETE', `namespace?${query({ name, clusterId: inventory.clusterId })}`)
    notify(`deleted ${name}`)
    location.hash = '#/namespaces'
  }
  const content = [contentsTable(inventory), message('warning', 'this deletes all of it, with the records. It cannot be undone.'), command(`ottla namespace delete ${inventory.name}`)]
  return dialog(`Delete ${name}?`, content, { button: 'Delete', submit, isDestructive: true, typed: name })
}

/** @param {string} name */
function oneNamespace (name) {
  const problem = h('div.stack')
  const refresh = () => body.refresh()
  /** @type {Element & { refresh: () => unknown }} */
  const body = live(async () => {
    /** @type {Inventory} */
    const inventory = await get('namespace', { name })
    const { figures } = inventory
    return [
      tiles([
        ['State', stateBadge(inventory)],
        ['Topics', count(inventory.topics.count)],
        ['Size', amount('bytes', figures?.usage['stored.bytes'])],
        ['Cost per month', figures ? dollars(figures.dollarsPerMonth) : '–']
      ]),
      card(['Contents', command(`ottla namespace describe ${inventory.name}`), enterButton(inventory)], contentsTable(inventory)),
      card(['Limits', !isInside() && action('Change limits', () => limitsDialog(name).then(refresh))], limitsTable(inventory)),
      figures?.tags.length ? card('Tags', table(TAG_COLUMNS, figures.tags)) : null
    ]
  })
  const ask = () => deleteDialog(name).catch(error => fill(problem, failure(error)))
  return [heading(name, !isInside() && name !== 'default' && action('Delete namespace', ask, '.risky')), problem, body]
}
