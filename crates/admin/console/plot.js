// Line plots over time. The legend has the latest values, or those under the pointer.

import { card, fill, h } from './dom.js'
import { bytes, count, rate, utc } from './format.js'

/** The end of the axis: a round number, whose half is round too. */
function ceiling (most, format) {
  if (format === bytes || format === rate) return 2 ** Math.ceil(Math.log2(Math.max(most, 2)))
  const least = format === count || !most ? Math.max(most, 2) : most
  const unit = 10 ** Math.floor(Math.log10(least))
  return unit * [1, 2, 4, 6, 8, 10].find(factor => factor * unit >= least)
}

/** A card with one line for each entry of `series`: a name, and the function that finds its value in a point. */
export function plot (title, points, format, series) {
  if (points.length < 2) return card(title, h('p.empty', 'No measurements yet.'))
  const lines = Object.entries(series).map(([name, value]) => [name, points.map(value)])
  const top = ceiling(Math.max(...lines.flatMap(([, values]) => values.map(value => value ?? 0))), format)
  const [first, last] = [points[0].time, points.at(-1).time]
  const x = at => 100 * (points[at].time - first) / (last - first || 1)
  const place = (value, at) => `${x(at).toFixed(2)} ${(100 - 100 * (value ?? 0) / top).toFixed(2)}`
  const step = (value, at, all) => value == null ? '' : `${all[at - 1] == null ? 'M' : 'L'}${place(value, at)}h0`
  const paths = lines.map(([, values], at) => [
    at === 0 && h('path.area.series-0', { d: `M0 100L${values.map(place).join('L')}V100` }),
    h(`path.series-${at}`, { d: values.map(step).join('') })
  ])
  const [legend, cursor, pointed] = [h('ul.legend'), h('path.rule'), h('span')]
  const clock = time => utc(time).slice(11, 19)
  const show = at => {
    const entry = ([name, values], line) => h(`li.series-${line}`, `${name} `, h('b', values.at(at) == null ? '–' : format(values.at(at))))
    fill(legend, lines.map(entry))
    fill(pointed, at >= 0 && clock(points[at].time))
    cursor.setAttribute('d', at < 0 ? '' : `M${x(at)} 0V100`)
  }
  const onpointermove = ({ clientX, currentTarget }) => {
    const { left, width } = currentTarget.getBoundingClientRect()
    show(points.findIndex((_, at) => x(at) >= 100 * (clientX - left) / width))
  }
  show(-1)
  const frame = { viewBox: '0 0 100 100', preserveAspectRatio: 'none', role: 'img', 'aria-label': `${title} over time` }
  return card(title, h('figure.plot',
    h('div.y-axis', [format(top), format(top / 2), '0'].map(text => h('span', text))),
    h('svg', { ...frame, onpointermove, onpointerleave: () => show(-1) }, h('path.rule', { d: 'M0 0H100M0 50H100M0 100H100' }), cursor, paths),
    h('div.x-axis', h('span', clock(first)), pointed, h('span', `${clock(last)} UTC`)),
    legend))
}
