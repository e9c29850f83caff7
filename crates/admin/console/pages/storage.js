// Objects, merges and cost.

import { get, live } from '../api.js'
import { bar, card, command, fill, h, heading, table, tiles } from '../dom.js'
import { bytes, count, dollars, duration, rate, sum } from '../format.js'
import { list } from '../list.js'
import { plot } from '../plot.js'
import { topicLink } from './topics.js'

const LEVELS = { 0: 'Level 0, as written', 5: 'Class infrequent', 6: 'Class cold', condemned: 'Awaiting deletion' }
const ITEMS = { put: 'PUT requests', get: 'GET requests', list: 'LIST requests', storage: 'Stored bytes', 'cross-zone': 'Traffic across zones' }

export function storage () {
  const byTopic = h('div.stack')
  // The list has a search field, so it is made once.
  const showTopics = hasLocalStore => byTopic.firstChild || fill(byTopic, topicList(hasLocalStore))
  return [heading('Storage', command('ottla object ls')), live(() => objects(showTopics)), byTopic]
}

const topicList = hasLocalStore => list('topics', [
  ['Topic', topic => topicLink(topic.name)],
  ['>Produced', topic => rate(topic.producedBytesPerSecond)],
  ['>Size', topic => bytes(topic.bytes)],
  ...hasLocalStore ? [] : [['>Storage per month', topic => dollars(topic.storageDollarsPerMonth)]]
], { title: hasLocalStore ? 'Size by topic' : 'Cost by topic', cli: !hasLocalStore && 'ottla cluster cost', sort: 'bytes', limit: 10, empty: 'There is no topic that you may see.' })

function costCard (dollarsPerMonth) {
  const cost = sum(Object.values(dollarsPerMonth))
  return card('Cost per month at current rates', table([
    ['Item', ([item]) => ITEMS[item] ?? item],
    ['Share', ([, amount]) => bar(amount / cost)],
    ['>Cost', ([, amount]) => dollars(amount)]
  ], Object.entries(dollarsPerMonth).sort((one, other) => other[1] - one[1])),
  h('p.muted', "The last half minute, extended to 30 days at S3's list prices. A burst of writes shows as a whole month of them."))
}

async function objects (showTopics) {
  const [{ levels, backlogBytes, backlogSeconds, dollarsPerMonth, hasLocalStore }, history] = await Promise.all([get('storage'), get('history')])
  const size = sum(levels.map(level => level.bytes))
  showTopics(hasLocalStore)
  return [
    tiles([
      ['Stored', bytes(size)],
      ['Objects', count(sum(levels.map(level => level.objects)))],
      ['Merge backlog', bytes(backlogBytes)],
      ['Age of the backlog', duration(backlogSeconds)],
      hasLocalStore ? ['Object store', 'A directory'] : ['Per month at current rates', dollars(sum(Object.values(dollarsPerMonth)))]
    ]),
    card('Objects by level', table([
      ['Level', ({ level }) => LEVELS[level] ?? `Level ${level}`],
      ['Share', level => bar(level.bytes / size)],
      ['>Objects', level => count(level.objects)],
      ['>Mean size', level => bytes(level.bytes / level.objects)],
      ['>Live records', level => bytes(level.liveBytes)],
      ['>Size', level => bytes(level.bytes)]
    ], levels.filter(level => level.objects), { empty: 'No objects.' })),
    h('div.grid',
      plot('Merge backlog', history.items, bytes, { 'not merged yet': point => point.backlogBytes }),
      hasLocalStore ? card('Cost', h('p.empty', 'The object store is a directory, so no cloud bills its requests or bytes.')) : costCard(dollarsPerMonth))
  ]
}
