// All topics, and one topic.

import { get, live } from '../api.js'
import { action } from '../dialog.js'
import { card, command, failure, fill, h, heading, link, message, table, tiles } from '../dom.js'
import { topicPanels } from '../features.js'
import { argument, bytes, count, quoted, rate } from '../format.js'
import { list, pager } from '../list.js'
import { configTable } from './configs.js'
import { dependentsCard, dependentsOf } from './dependents.js'
import { groupList } from './groups.js'
import { produceDialog } from './produce.js'
import { configDialog, createDialog, deleteDialog, growDialog } from './topic-forms.js'

/** The configs that a topic's page shows before a person asks for all, as `ottla topic describe` does. */
const ALWAYS_SHOWN = ['cleanup.policy', 'retention.ms', 'retention.bytes']

export const topicLink = topic => link('topics', { topic }, topic)

export const topics = ({ topic }, parameters) => topic ? oneTopic(topic) : allTopics(parameters.getAll('tag'))

/** Each tag is a link that adds it to the filters. */
const tagLinks = ({ tags }, filters) => Object.entries(tags).map(([key, value]) => {
  const narrowed = [...new Set([...filters, `${key}=${value}`])].map(filter => ['tag', filter])
  return h('div.muted', link('topics', narrowed, value ? `${key}=${value}` : key))
})

function allTopics (filters) {
  const line = ['ottla topic list', ...filters.map(filter => `--tag=${quoted(filter)}`)].join(' ')
  return [heading('Topics', filters.length > 0 && link('topics', {}, 'Show all'), command(line), action('Create topic', createDialog, '.primary')), list('topics', [
    ['Topic', topic => [topicLink(topic.name), tagLinks(topic, filters)], 'name'],
    ['>Partitions', topic => count(topic.partitions)],
    ['>Records', topic => count(topic.records)],
    ['>Size', topic => bytes(topic.bytes), 'bytes'],
    ['>Records/s', topic => count(topic.recordsPerSecond)],
    ['>Produced', topic => rate(topic.producedBytesPerSecond), 'produced'],
    ['>Fetched', topic => rate(topic.fetchedBytesPerSecond), 'fetched']
  ], { sort: 'name', fixed: { tag: filters }, empty: 'There is no topic that you may see.' })]
}

function oneTopic (name) {
  const query = { topic: name, skip: 0, limit: 25 }
  const problem = h('div.stack')
  let showsAll = false
  const toggle = () => {
    showsAll = !showsAll
    body.refresh()
  }
  const edit = config => action('Edit', () => configDialog(name, config).then(body.refresh), '.plain', `Edit ${config.name}`)
  // Only once: it reads all pipelines of the namespace.
  const dependents = dependentsOf(name)
  const body = live(async () => {
    const { topic, partitions, configs } = await get('topic', query)
    const shown = configs?.filter(config => showsAll || config.isOwn || ALWAYS_SHOWN.includes(config.name))
    return [
      tiles([
        ['Size', bytes(topic.bytes)],
        ['Records', count(topic.records)],
        ['Partitions', count(topic.partitions)],
        ['Produced', rate(topic.producedBytesPerSecond)],
        ['Fetched', rate(topic.fetchedBytesPerSecond)]
      ]),
      ...await Promise.all(topicPanels.map(panel => panel(name))),
      dependentsCard(await dependents),
      card(['Configs', configs && h('button', { onclick: toggle }, showsAll ? 'Show fewer' : `Show all ${configs.length}`)],
        configs ? configTable(shown.toSorted((one, other) => other.isOwn - one.isOwn), 'None.', edit) : message('neutral', 'you need DESCRIBE_CONFIGS on this topic')),
      card(['Partitions', action('Add partitions', () => growDialog(name, topic.partitions).then(body.refresh))], table([
        ['Partition', ({ partition }) => link('records', { topic: name, partition }, partition)],
        ['>Log start', one => count(one.logStart)],
        ['>Last stable', one => count(one.lastStable)],
        ['>High watermark', one => count(one.highWatermark)],
        ['>Size', one => bytes(one.bytes)]
      ], partitions.items), pager(query, partitions.total, body.refresh))
    ]
  })
  const buttons = [
    action('Produce', () => produceDialog(name).then(body.refresh)),
    action('Delete topic', () => deleteDialog(name).catch(error => fill(problem, failure(error))), '.risky')
  ]
  return [
    heading(name, link('records', { topic: name }, 'Browse records'), command(`ottla topic describe ${argument(name)}`), buttons),
    problem,
    body,
    groupList({ title: 'Groups', cli: 'ottla group lag', fixed: { topic: name }, limit: 10, empty: 'No group that you may see has offsets in this topic.' })
  ]
}
