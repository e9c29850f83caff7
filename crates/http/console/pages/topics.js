// All topics, and one topic.

import { get, live } from '../api.js'
import { badge, card, command, h, heading, link, message, table, tiles } from '../dom.js'
import { argument, bytes, count, rate } from '../format.js'
import { list, pager } from '../list.js'

export const topicLink = topic => link('topics', { topic }, topic)

export const topics = ({ topic }) => topic ? oneTopic(topic) : allTopics()

function allTopics () {
  return [heading('Topics', command('ottla topic list')), list('topics', [
    ['Topic', topic => topicLink(topic.name), 'name'],
    ['>Partitions', topic => count(topic.partitions)],
    ['>Records', topic => count(topic.records)],
    ['>Size', topic => bytes(topic.bytes), 'bytes'],
    ['>Records/s', topic => count(topic.recordsPerSecond)],
    ['>Produced', topic => rate(topic.producedBytesPerSecond), 'produced'],
    ['>Fetched', topic => rate(topic.fetchedBytesPerSecond), 'fetched']
  ], { sort: 'name', empty: 'There is no topic that you may see.' })]
}

function oneTopic (name) {
  const query = { topic: name, skip: 0, limit: 50 }
  const body = live(async () => {
    const { topic, partitions, configs } = await get('topic', query)
    return [
      tiles([
        ['Size', bytes(topic.bytes)],
        ['Records', count(topic.records)],
        ['Partitions', count(topic.partitions)],
        ['Produced', rate(topic.producedBytesPerSecond)],
        ['Fetched', rate(topic.fetchedBytesPerSecond)]
      ]),
      card('Partitions', table([
        ['Partition', ({ partition }) => link('records', { topic: name, partition }, partition)],
        ['>Log start', one => count(one.logStart)],
        ['>Last stable', one => count(one.lastStable)],
        ['>High watermark', one => count(one.highWatermark)],
        ['>Size', one => bytes(one.bytes)]
      ], partitions.items), pager(query, partitions.total, body.refresh)),
      card('Configs', configs ? configTable(configs) : message('neutral', 'you need DESCRIBE_CONFIGS on this topic'))
    ]
  })
  return [heading(name, link('records', { topic: name }, 'Browse records'), command(`ottla topic describe ${argument(name)}`)), body]
}

const configTable = configs => table([
  ['Name', config => h('code', config.name)],
  ['Value', config => [h('code', config.value), config.isOwn && [' ', badge('notice', 'set')]]],
  ['Meaning', config => h('span.muted', config.documentation.replaceAll('`', ''))]
], configs.toSorted((one, other) => other.isOwn - one.isOwn))
