// All groups, and one group.

import { get, live } from '../api.js'
import { badge, card, command, fill, h, heading, link, table, tiles } from '../dom.js'
import { argument, count, duration } from '../format.js'
import { list, pager } from '../list.js'
import { plot } from '../plot.js'
import { resetCard } from './reset.js'
import { topicLink } from './topics.js'

const DELIVERY_COLUMNS = Object.entries({
  '>In flight': 'inFlight', '>Redelivered': 'redelivered', '>Failed': 'failed', '>Pending dead letters': 'pendingDeadLetters'
}).map(([title, key]) => [title, one => count(one.deliveries?.[key] ?? 0)])

const named = id => id.trim() ? id : JSON.stringify(id)

export const groups = ({ group }) => group === undefined ? allGroups() : oneGroup(group)

function state ({ isStalled, members }) {
  if (isStalled) return badge('warning', 'stalled')
  return members ? badge('healthy', 'active') : badge('neutral', 'no members')
}

function allGroups () {
  return [heading('Groups', command('ottla group list')), list('groups', [
    ['Group', ({ id }) => link('groups', { group: id }, named(id))],
    ['State', state],
    ['>Members', group => count(group.members)],
    ['>Topics', group => count(group.topics)],
    ['>Lag in records', group => count(group.lag)],
    ['>Lag in time', group => duration(group.lagSeconds)]
  ], { empty: 'There is no group that you may see. A new one appears within seconds.' })]
}

/** The topics, and the partitions of each, that a member's row shows. The group's leader chooses how many there are. */
const ASSIGNED_MAX = 100

const more = all => all.length > ASSIGNED_MAX ? ` and ${count(all.length - ASSIGNED_MAX)} more` : ''

function assigned (topics) {
  const line = ([topic, indexes]) => h('p', `${topic}: ${indexes.slice(0, ASSIGNED_MAX).join(', ')}${more(indexes)}`)
  return [...topics.slice(0, ASSIGNED_MAX).map(line), more(topics)]
}

function oneGroup (id) {
  const [query, memberPage, reset] = [{ group: id, skip: 0, limit: 25 }, { skip: 0, limit: 25 }, h('div.stack')]
  const body = live(async () => {
    const { protocol, lag, lagSeconds, topics, members, offsets, history } = await get('group', query)
    if (topics.length && !reset.firstChild) fill(reset, resetCard(id, topics, body.refresh))
    return [
      tiles([['Lag in records', count(lag)], ['Lag in time', duration(lagSeconds)], ['Members', count(members.length)], ['Protocol', protocol]]),
      h('div.grid',
        plot('Lag in records', history, count, { 'all partitions': point => point.lag }),
        plot('Lag in time', history, duration, { 'oldest unread record': point => point.lagSeconds })),
      card('Members', table([
        ['Client', member => member.clientId],
        ['Host', member => member.host],
        ['Member id', member => h('code', member.id)],
        ['Partitions', member => assigned(Object.entries(member.assignment))]
      ], members.slice(memberPage.skip, memberPage.skip + memberPage.limit), { empty: 'No members.' }),
      pager(memberPage, members.length, body.refresh)),
      card('Offsets', table([
        ['Topic', one => topicLink(one.topic)],
        ['>Partition', one => one.partition],
        [protocol === 'share' ? '>Start offset' : '>Committed', one => count(one.committed)],
        ['>High watermark', one => count(one.highWatermark)],
        ['>Lag in records', one => count(one.lag)],
        ['>Lag in time', one => duration(one.lagSeconds)],
        ...protocol === 'share' ? DELIVERY_COLUMNS : []
      ], offsets.items, { empty: 'No committed offsets.' }), pager(query, offsets.total, body.refresh))
    ]
  })
  return [heading(named(id), command(`ottla group describe ${argument(id)}`)), body, reset]
}
