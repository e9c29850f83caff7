// Objects, merges and cost.

import { get, live } from '../api.js'
import { bar, card, command, h, heading, table, tiles } from '../dom.js'
import { bytes, count, dollars, duration, rate, sum } from '../format.js'
import { list } from '../list.js'
import { plot } from '../plot.js'
import { topicLink } from './topics.js'

const LEVELS = { 0: 'Level 0, as written', condemned: 'Awaiting deletion' }
const ITEMS = { put: 'PUT requests', get: 'GET requests', list: 'LIST requests', storage: 'Stored bytes', 'cross-zone': 'Traffic across zones' }

export const storage = () => [heading('Storage', command('ottla merge status')), live(objects), list('topics', [
  ['Topic', topic => topicLink(topic.name)],
  ['>Produced', topic => rate(topic.producedBytesPerSecond)],
  ['>Size', topic => bytes(topic.bytes)],
  ['>Storage per month', topic => dollars(topic.storageDollarsPerMonth)]
], { title: 'Cost by topic', cli: 'ottla cluster cost', sort: 'bytes', limit: 10, empty: 'There is no topic that you may see.' })]

async function objects () {
  const [{ levels, backlogBytes, backlogSeconds, dollarsPerMonth }, history] = await Promise.all([get('storage'), get('history')])
  const [size, cost] = [sum(levels.map(level => level.bytes)), sum(Object.values(dollarsPerMonth))]
  return [
    tiles([
      ['Stored', bytes(size)],
      ['Objects', count(sum(levels.map(level => level.objects)))],
      ['Merge backlog', bytes(backlogBytes)],
      ['Age of the backlog', duration(backlogSeconds)],
      ['Cost per month on S3', dollars(cost)]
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
      card('Cost per month at list prices', table([
        ['Item', ([item]) => ITEMS[item] ?? item],
        ['Share', ([, amount]) => bar(amount / cost)],
        ['>Cost', ([, amount]) => dollars(amount)]
      ], Object.entries(dollarsPerMonth).sort((one, other) => other[1] - one[1]))))
  ]
}
