// The creation, change and deletion of a topic.

import { get, query, request } from '../api.js'
import { dialog, notify, pairs } from '../dialog.js'
import { command, field, h, message, table } from '../dom.js'
import { argument, bytes, count, counted, quoted } from '../format.js'
import { configValue, spokenValue, typedValue } from './configs.js'
import { dependentsOf, dependentsWarning, mirrorWarning } from './dependents.js'

/** @typedef {import('./configs.js').Config} Config */

const USUAL_CONFIGS = ['retention.ms', 'retention.bytes', 'cleanup.policy', 'max.message.bytes', 'compression.type', 'delete.retention.ms', 'min.compaction.lag.ms']
const UNITS_HINT = 'Durations and sizes take units, such as 7d or 512MiB.'

/** The groups that the question before a deletion names. */
const NAMED_GROUPS_MAX = 10

export function createDialog () {
  const name = h('input', { required: true, autocomplete: 'off' })
  const partitions = h('input', { type: 'number', min: 1, placeholder: 'default' })
  const names = h('datalist', { id: 'config-names' }, USUAL_CONFIGS.map(value => h('option', { value })))
  const configs = pairs('config', names.id)
  const submit = async () => {
    const topic = name.value.trim()
    const entries = configs.read().map(pair => pair.map(text => text.trim()))
    const values = Object.fromEntries(entries)
    if (Object.keys(values).length < entries.length) throw new Error('a config is given twice; remove one')
    const created = await request('POST', 'topic', { topic, partitions: partitions.value ? Number(partitions.value) : null, configs: values })
    notify(`created ${topic} with ${counted(created.partitions, 'partition')}`)
    location.hash = `#/topics?${query({ topic })}`
  }
  const fields = [h('div.row.pair', field('Name', name), field('Partitions', partitions)), names, configs.element, h('p.muted', UNITS_HINT)]
  return dialog('Create a topic', fields, { button: 'Create', submit })
}

/**
 * The loss of records that a new value causes, if any.
 * @param {string} name
 * @param {string} before
 * @param {string} after
 */
function lossOf (name, before, after) {
  const limit = (/** @type {string} */ value) => Number(value) < 0 ? Infinity : Number(value)
  const gains = (/** @type {string} */ policy) => name === 'cleanup.policy' && after.includes(policy) && !before.includes(policy)
  if (name === 'retention.ms' && limit(after) < limit(before)) return `records older than ${spokenValue(name, after)} will be deleted for good.`
  if (name === 'retention.bytes' && limit(after) < limit(before)) return `the oldest records beyond ${spokenValue(name, after)} in each partition will be deleted for good.`
  if (gains('compact')) return 'all but the newest record of each key will be deleted for good.'
  if (gains('delete')) return 'records beyond the retention will be deleted for good, also the newest of a key.'
  if (name.startsWith('ottla.retention.hold.')) return 'records beyond the retention that are no longer held will be deleted for good.'
  return null
}

/**
 * Checks a change of one config, shows it, and makes it when the person agrees.
 * @param {string} topic
 * @param {Config} config
 * @param {string?} value Null stands for the default.
 */
async function reviewConfig (topic, { name, value: before, inherited }, value) {
  const { configs } = await request('PUT', 'topic', { topic, configs: { [name]: value }, validateOnly: true })
  const after = configs[name] ?? inherited ?? ''
  const loss = lossOf(name, before, after)
  const flag = value === null ? `--delete-config ${name}` : `--config ${quoted(`${name}=${value}`)}`
  const columns = [['Config', () => h('code', name)], ['Before', () => configValue(name, before)], ['After', () => configValue(name, after)]]
  const submit = async () => {
    await request('PUT', 'topic', { topic, configs })
    notify(`changed ${name}`)
  }
  const content = [table(columns, [name]), loss && message('warning', loss), mirrorWarning(await dependentsOf(topic)), command(`ottla topic alter ${flag} ${argument(topic)}`)]
  return dialog(`Change ${topic}?`, content, { button: 'Apply change', submit, isDestructive: Boolean(loss) })
}

/**
 * @param {string} topic
 * @param {Config} config
 */
export function configDialog (topic, config) {
  const { name, isOwn, inherited, documentation } = config
  const value = h('input', { value: typedValue(name, config.value), autocomplete: 'off' })
  const isDefault = h('input', { type: 'checkbox', onchange: () => { value.disabled = isDefault.checked } })
  const fields = [
    h('p.muted', documentation.replaceAll('`', ''), /\.(ms|bytes)$/.test(name) && ` ${UNITS_HINT}`),
    field('Value', value),
    isOwn && h('label.row', isDefault, `Return to the default: ${spokenValue(name, inherited ?? '') || 'none'}`)
  ]
  return dialog(name, fields, { button: 'Review', submit: () => reviewConfig(topic, config, isDefault.checked ? null : value.value.trim()) })
}

/**
 * @param {string} topic
 * @param {number} present
 */
export function growDialog (topic, present) {
  const total = h('input', { type: 'number', min: present + 1, value: present + 1, required: true })
  const submit = async () => {
    const { partitions } = await request('PUT', 'topic', { topic, partitions: Number(total.value) })
    notify(`now ${counted(partitions, 'partition')}`)
  }
  const warning = `the topic has ${counted(present, 'partition')}, and can never shrink. With more, producers send a key to another partition.`
  return dialog(`Add partitions to ${topic}`, [field('Partitions afterwards', total), message('warning', warning)], { button: 'Add', submit })
}

/** @param {string} name */
export async function deleteDialog (name) {
  const readers = get('groups', { topic: name, limit: NAMED_GROUPS_MAX }).catch(() => null)
  const [{ id, topic }, groups, dependents] = await Promise.all([get('topic', { topic: name, limit: 1 }), readers, dependentsOf(name)])
  const ids = groups?.items.map((/** @type {{ id: string }} */ group) => group.id).join(', ')
  const content = [
    h('p', `This deletes ${counted(topic.records, 'record')} (${bytes(topic.bytes)}) in ${counted(topic.partitions, 'partition')}. It cannot be undone.`),
    dependentsWarning(dependents),
    groups?.total > 0 && message('warning', `it also deletes the offsets of ${counted(groups.total, 'group')}: ${ids}${groups.total > NAMED_GROUPS_MAX ? ', …' : ''}`),
    !groups && message('warning', 'the groups that read it are unknown'),
    topic.recordsPerSecond >= 1 && message('warning', `producers write ${count(topic.recordsPerSecond)} records a second to it`),
    command(`ottla topic delete ${argument(name)}`)
  ]
  const submit = async () => {
    await request('DELETE', `topic?${query({ topic: name, id })}`)
    notify(`deleted ${name}`)
    location.hash = '#/topics'
  }
  return dialog(`Delete ${name}?`, content, { button: 'Delete', submit, isDestructive: true, typed: name })
}
