// The choice of a position in a topic, for reads and for resets.

import { field, h, select } from './dom.js'

/** Its fields, and `read`, which returns the API's kind and `at`, and the same position for the CLI. */
export function position (label, kinds) {
  const kind = select([...kinds, ['offset', 'Offset'], ['time', 'Time']])
  const now = new Date().toJSON().slice(0, 19)
  const inputs = {
    offset: h('input', { type: 'number', min: 0, value: 0, required: true }),
    time: h('input', { type: 'datetime-local', step: 1, min: '1970-01-01T00:00', value: now, required: true })
  }
  const fields = [field(label, kind), field('Offset', inputs.offset), field('Time (UTC)', inputs.time)]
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
