// All links, and one link.

import { get, live, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, card, command, h, heading, link, message, table, tiles } from '../dom.js'
import { argument, count, duration, rate, utc } from '../format.js'
import { pager } from '../list.js'
import { topicLink } from './topics.js'

/**
 * @typedef {object} LinkSettings
 * @property {string[]} source
 * @property {string[]} topics
 * @property {string[]} exclude_topics
 * @property {string[]} groups
 * @property {string[]} exclude_groups
 * @property {string} prefix
 * @property {boolean} acls
 * @property {boolean} quotas
 * @property {string?} schema_registry
 * @property {number?} rate
 *
 * @typedef {object} LinkSummary
 * @property {string} name
 * @property {string} state
 * @property {LinkSettings} settings
 * @property {number?} node
 * @property {number} mirrored_topics
 * @property {number} lag_records
 * @property {number} lag_seconds
 * @property {boolean} is_lag_known
 * @property {number?} last_contact_ms
 * @property {string?} error
 * @property {string[]} problems
 *
 * @typedef {{ name: string, state: string, partitions: number, lag_records: number?, reason: string? }} LinkedTopic
 * @typedef {LinkSummary & { is_current: boolean, topics: LinkedTopic[] }} LinkStatus
 */

const TOPICS_PER_PAGE = 50

const STATE_TONES = new Map(Object.entries({ running: 'healthy', mirroring: 'healthy', failing: 'critical', stopped: 'critical' }))

/** @param {{ state: string }} subject A link, or one of its topics. */
const stateBadge = ({ state }) => badge(STATE_TONES.get(state) ?? 'neutral', state)

/** @param {string} name */
const pathOf = name => `links/${encodeURIComponent(name)}`

/** @type {[string, (summary: LinkSummary) => unknown][]} */
const LINK_COLUMNS = [
  ['Link', ({ name }) => link('links', { link: name }, name)],
  ['State', stateBadge],
  ['Source', ({ settings }) => settings.source.join(', ')],
  ['>Mirrored topics', summary => count(summary.mirrored_topics)],
  ['>Lag in records', summary => summary.is_lag_known ? count(summary.lag_records) : 'unknown'],
  ['>Lag in time', summary => summary.is_lag_known ? duration(summary.lag_seconds) : '–'],
  ['>Problems', ({ problems }) => problems.length ? badge('warning', count(problems.length)) : '0']
]

/** @type {[string, (topic: LinkedTopic) => unknown][]} */
const TOPIC_COLUMNS = [
  ['Topic', ({ name, state }) => state === 'pending' ? name : topicLink(name)],
  ['State', topic => [stateBadge(topic), topic.reason && h('div.muted', topic.reason)]],
  ['>Partitions', topic => count(topic.partitions)],
  ['>Lag in records', topic => topic.lag_records === null ? '–' : count(topic.lag_records)]
]

/** @param {{ link?: string }} query */
export const links = query => query.link === undefined ? allLinks() : oneLink(query.link)

function allLinks () {
  const empty = 'There is no link. A link mirrors the topics of another Kafka with their offsets.'
  const load = async () => h('section.card', table(LINK_COLUMNS, (await get('links')).links, { empty }))
  return [heading('Links', command('ottla link list')), live(load)]
}

/**
 * The button that pauses or resumes a link. One whose topics are switched has none.
 * @param {LinkSummary} summary
 * @param {() => unknown} refresh
 */
function pauseButton ({ name, state }, refresh) {
  const [verb, button, effect] = state === 'paused'
    ? ['resume', 'Resume', 'The link continues where it has stopped.']
    : ['pause', 'Pause', 'The link stops copying, and its topics stay read-only. Records that the source deletes meanwhile are lost here.']
  const submit = async () => {
    await request('POST', `${pathOf(name)}/${verb}`, {})
    notify(`${verb}d ${name}`)
    refresh()
  }
  const ask = () => dialog(`${button} ${name}`, [h('p', effect), command(`ottla link ${verb} ${argument(name)}`)], { button, submit })
  return state !== 'switched' && action(`${button} link`, ask)
}

/** @param {LinkSettings} settings */
function settingsTable (settings) {
  const rows = Object.entries({
    Source: settings.source.join(', '),
    Topics: settings.topics.join(', ') || 'all but the internal ones',
    'Excluded topics': settings.exclude_topics.join(', '),
    Groups: settings.groups.join(', ') || (settings.prefix ? 'none' : 'all'),
    'Excluded groups': settings.exclude_groups.join(', '),
    Prefix: settings.prefix,
    ACLs: settings.acls && 'follow',
    Quotas: settings.quotas && 'follow',
    'Schema registry': settings.schema_registry,
    'Rate limit': settings.rate && rate(settings.rate)
  })
  /** @type {[string, (row: unknown[]) => unknown][]} */
  const columns = [['Setting', ([name]) => name], ['Value', ([, value]) => value]]
  return table(columns, rows.filter(([, value]) => value))
}

/**
 * One page of the topics: the stopped ones first, and then by their lag.
 * @param {LinkedTopic[]} topics
 * @param {{ skip: number, limit: number }} page
 * @param {() => unknown} refresh
 */
function topicTable (topics, page, refresh) {
  /** @param {LinkedTopic} topic */
  const urgency = topic => topic.state === 'stopped' ? Number.MAX_VALUE : topic.lag_records ?? 0
  const shown = [...topics].sort((one, other) => urgency(other) - urgency(one)).slice(page.skip, page.skip + page.limit)
  return [table(TOPIC_COLUMNS, shown, { empty: 'The link has no topic.' }), pager(page, topics.length, refresh)]
}

/** @param {string} name */
function oneLink (name) {
  const page = { skip: 0, limit: TOPICS_PER_PAGE }
  const refresh = () => body.refresh()
  /** @type {Element & { refresh: () => unknown }} */
  const body = live(async () => {
    /** @type {LinkStatus} */
    const status = await get(pathOf(name))
    const isStale = !status.is_current && status.state !== 'switched' && status.last_contact_ms !== null
    return [
      status.error && message('critical', status.error),
      isStale && message('neutral', `At the last contact with the source, at ${utc(status.last_contact_ms)} UTC, the lag was ${count(status.lag_records)} records.`),
      tiles([
        ['State', stateBadge(status)],
        ['Lag in records', status.is_lag_known ? count(status.lag_records) : 'unknown'],
        ['Lag in time', status.is_lag_known ? duration(status.lag_seconds) : '–'],
        ['Mirrored topics', count(status.mirrored_topics)],
        ['Broker', status.node ?? '–']
      ]),
      status.problems.length > 0 && card('Problems', status.problems.map(line => message('warning', line))),
      card(['Topics', pauseButton(status, refresh)], topicTable(status.topics, page, refresh)),
      card('Settings', settingsTable(status.settings))
    ]
  })
  return [heading(name, command(`ottla link status ${argument(name)}`)), body]
}
