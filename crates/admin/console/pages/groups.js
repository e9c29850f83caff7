// All groups, and one group.

import { get, live, query as queryText, request } from '../api.js'
import { action, dialog, notify } from '../dialog.js'
import { badge, card, command, failure, fill, h, heading, link, message, table, tiles } from '../dom.js'
import { argument, count, counted, duration } from '../format.js'
import { list, pager } from '../list.js'
import { plot } from '../plot.js'
import { resetCard } from './reset.js'
import { topicLink } from './topics.js'

const DELIVERY_COLUMNS = Object.entries({
  '>In flight': 'inFlight', '>Redelivered': 'redelivered', '>Failed': 'failed', '>Pending dead letters': 'pendingDeadLetters'
}).map(([title, key]) => [title, one => count(one.deliveries?.[key] ?? 0)])

const named = id => id.trim() ? id : JSON.stringify(id)

export const groups = ({ group }) => group === undefined ? allGroups() : oneGroup(group)

const STATE_TONES = { Stable: 'healthy', Empty: 'neutral', Dead: 'neutral' }

const stateBadge = state => state ? badge(STATE_TONES[state] ?? 'warning', state) : badge('neutral', 'unknown')

/** The console knows a lower bound, which costs no read of the store. `ottla group lag` reads the record. */
const age = seconds => seconds ? `≥ ${duration(seconds)}` : duration(0)

export const groupList = options => list('groups', [
  ['Group', ({ id }) => link('groups', { group: id }, named(id))],
  ['State', group => [stateBadge(group.state), group.isStalled && [' ', badge('warning', 'stalled')]]],
  ['Protocol', group => group.protocol ?? '–'],
  ['>Members', group => count(group.members)],
  ...options.fixed ? [] : [['>Topics', group => count(group.topics)]],
  ['>Lag in records', group => count(group.lag)],
  ['>Lag in time', group => age(group.lagSeconds)]
], options)

function allGroups () {
  const empty = 'There is no group that you may see. A new one appears within seconds.'
  return [heading('Groups', command('ottla group list'), command('ottla group lag')), groupList({ empty })]
}

async function deleteDialog (id) {
  const { topics, offsets, members } = await get('group', { group: id, limit: 1 })
  const submit = async () => {
    await request('DELETE', `group?${queryText({ group: id })}`)
    notify(`deleted ${named(id)}`)
    location.hash = '#/groups'
  }
  const content = [
    h('p', `This deletes the group with ${counted(offsets.total, 'offset')} in ${counted(topics.length, 'topic')}. Its consumers would then begin as new ones do, and skip or repeat records.`),
    members.length > 0 && message('warning', 'the group has members; stop its consumers first'),
    command(`ottla group delete ${argument(id)}`)
  ]
  return dialog(`Delete ${named(id)}?`, content, { button: 'Delete', submit, isDestructive: true })
}

/** The topics, and the partitions of each, that a member's row shows. The group's leader chooses how many there are. */
const ASSIGNED_MAX = 100

const more = all => all.length > ASSIGNED_MAX ? ` and ${count(all.length - ASSIGNED_MAX)} more` : ''

function assigned (topics) {
  const line = ([topic, indexes]) => h('p', `${topic}: ${indexes.slice(0, ASSIGNED_MAX).join(', ')}${more(indexes)}`)
  return [...topics.slice(0, ASSIGNED_MAX).map(line), more(topics)]
}

const listed = names => names.slice(0, ASSIGNED_MAX).join(', ') + more(names) || '–'

const TASK_COLUMNS = Object.entries({ 'Active tasks': 'active', 'Standby tasks': 'standby', 'Warm-up tasks': 'warmup' })
  .map(([title, role]) => [title, member => listed(member.tasks?.[role] ?? [])])

const topicLinks = names => names.length ? [...names.slice(0, ASSIGNED_MAX).map(name => h('p', topicLink(name))), more(names)] : '–'

const topologyCard = (subtopologies, page, refresh) => card('Topology', table([
  ['Subtopology', part => part.id],
  ['Sources', part => topicLinks([...part.sourceTopics, ...part.repartitionSourceTopics])],
  ['Repartitions to', part => topicLinks(part.repartitionSinkTopics)],
  ['Changelogs', part => topicLinks(part.changelogTopics)]
], subtopologies.slice(page.skip, page.skip + page.limit)), pager(page, subtopologies.length, refresh))

function oneGroup (id) {
  const topologyPage = { skip: 0, limit: 25 }
  const [query, memberPage, reset] = [{ group: id, skip: 0, limit: 25 }, { skip: 0, limit: 25 }, h('div.stack')]
  const body = live(async () => {
    const { protocol, state, coordinator, lag, lagSeconds, topics, members, offsets, history, streams } = await get('group', query)
    if (topics.length && !reset.firstChild) fill(reset, resetCard(id, topics, body.refresh, protocol === 'share'))
    return [
      streams?.notReadyReason && message('warning', `no task runs: ${streams.notReadyReason}`),
      tiles([
        ['State', stateBadge(state)],
        ['Lag in records', count(lag)],
        ['Lag in time', age(lagSeconds)],
        ['Members', count(members.length)],
        ['Protocol', protocol],
        ['Coordinator', coordinator === null ? '–' : `Broker ${coordinator}`]
      ]),
      h('div.grid',
        plot('Lag in records', history, count, { 'all partitions': point => point.lag }),
        plot('Lag in time', history, duration, { 'oldest unread record': point => point.lagSeconds })),
      card('Members', table([
        ['Client', member => member.clientId],
        ['Host', member => member.host],
        ['Member id', member => h('code', member.id)],
        ...streams ? TASK_COLUMNS : [['Partitions', member => assigned(Object.entries(member.assignment))]]
      ], members.slice(memberPage.skip, memberPage.skip + memberPage.limit), { empty: 'No members.' }),
      pager(memberPage, members.length, body.refresh)),
      streams && topologyCard(streams.subtopologies, topologyPage, body.refresh),
      card(['Offsets', offsets.total > 0 && command(`ottla group lag ${argument(id)}`)], table([
        ['Topic', one => topicLink(one.topic)],
        ['>Partition', one => one.partition],
        [protocol === 'share' ? '>Start offset' : '>Committed', one => link('records', { topic: one.topic, partition: one.partition, from: 'offset', at: one.committed }, count(one.committed))],
        ['>High watermark', one => count(one.highWatermark)],
        ['>Lag in records', one => count(one.lag)],
        ['>Lag in time', one => age(one.lagSeconds)],
        ...protocol === 'share' ? DELIVERY_COLUMNS : []
      ], offsets.items, { empty: 'No committed offsets.' }), pager(query, offsets.total, body.refresh))
    ]
  })
  const problem = h('div.stack')
  const deletion = action('Delete group', () => deleteDialog(id).catch(error => fill(problem, failure(error))), '.risky')
  return [heading(named(id), command(`ottla group describe ${argument(id)}`), deletion), problem, body, reset]
}
