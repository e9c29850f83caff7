// The choice of a position in a topic, for reads and for resets.

import { field, h, select } from './dom.js'

/** Its fields, and `read`, which returns the API's kind and `at`, and the same position for the CLI. */
export function position (label, kinds, { kind: firstKind, at: firstAt, labels = ['Offset', 'Time (UTC)'] } = {}) {
  const kind = select([...kinds, ['offset', 'Offset'], ['time', 'Time']])
  if ([...kind.options].some(option => option.value === firstKind)) kind.value = firstKind
  const time = (firstKind === 'time' && new Date(Number(firstAt)).toJSON()) || new Date().toJSON()
  const inputs = {
    offset: h('input', { type: 'number', min: 0, value: firstKind === 'offset' ? firstAt : 0, required: true }),
    time: h('input', { type: 'datetime-local', step: 1, min: '1970-01-01T00:00', value: time.slice(0, 19), required: true })
  }
  const fields = [field(label, kind), field(labels[0], inputs.offset), field(labels[1], inputs.time)]
  const update = () => {
    for (const [name, input] of Object.entries(inputs)) input.disabled = input.parentNode.hidden = kind.value !== name
  }
  kind.addEventListener('change', update)
  update()
  const read = () => {
    const at = { offset: inputs.offset.value, time: inputs.time.valueAsNumber }[kind.value]
    return { kind: kind.value, at, cli: kind.value === 'time' ? new Date(at).toJSON() : at ?? kind.value }
  }
  return { fields, read }
}
