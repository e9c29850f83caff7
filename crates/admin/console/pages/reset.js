// The reset of a group's offsets. Only a preview has the button that applies it.

import { get, request } from '../api.js'
import { card, command, field, fill, form, h, message, select, table } from '../dom.js'
import { argument, count, counted, quoted, sum } from '../format.js'
import { position } from '../position.js'

const ROWS_MAX = 500

function effect ({ from, to }) {
  if (from === null) return 'first offset'
  if (from === to) return 'none'
  return to > from ? `skips ${count(to - from)}` : `reads ${count(from - to)} again`
}

export function resetCard (group, topics, onApplied, isShared) {
  const topic = select(topics.map(name => [name, name]))
  const partition = h('input', { type: 'number', min: 0, placeholder: 'all' })
  const [to, outcome] = [position('To', [['start', 'Oldest'], ['end', 'End']]), h('div.stack')]
  const fail = error => fill(outcome, message('critical', error.message))
  const apply = async change => {
    await request('POST', 'offset-reset', change)
    fill(outcome, message('healthy', `reset ${counted(change.offsets.length, 'offset')}`))
    onApplied()
  }
  const preview = async () => {
    const { kind, at, cli } = to.read()
    const query = { group, topic: topic.value, partition: partition.value || null, to: kind, at }
    const { offsets, refusal } = await get('offset-reset', query)
    const moved = sign => sum(offsets.map(one => Math.max(0, sign * (one.to - (one.from ?? one.to)))))
    const onclick = ({ target }) => {
      target.disabled = true
      apply({ group, topic: query.topic, offsets }).catch(fail)
    }
    const selection = quoted(query.topic + (query.partition ? `:${query.partition}` : ''))
    fill(outcome,
      table([
        ['Partition', one => one.partition],
        ['>Committed', one => one.from === null ? '–' : count(one.from)],
        ['>New offset', one => count(one.to)],
        ['>Effect', effect]
      ], offsets.slice(0, ROWS_MAX)),
      h('p', `In ${counted(offsets.length, 'partition')} of ${query.topic}, the group would skip ${counted(moved(1), 'record')} and read ${count(moved(-1))} again.`),
      isShared && message('warning', 'a share group forgets its acknowledgements: every record from the new offset on is delivered again, also an accepted one. Pending dead letters are dropped.'),
      refusal && message('warning', refusal),
      h('div.row.spread',
        command(`ottla group reset-offsets --topic=${selection} --to ${cli} ${argument(group)}`),
        !refusal && h('button.primary', { onclick }, 'Apply reset')))
  }
  const controls = form('form.row', () => preview().catch(fail), field('Topic', topic), field('Partition', partition), to.fields, h('button', 'Preview'))
  controls.addEventListener('input', () => fill(outcome))
  return card('Reset offsets', controls, outcome)
}
