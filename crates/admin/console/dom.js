// The elements that pages share. Every string becomes a text node, never markup.

import { sentence, visible } from './format.js'
import { enteredNamespace } from './scope.js'

const present = children => children.flat(Infinity).filter(child => child || child === 0)
  .map(child => child instanceof Node ? child : visible(String(child)))

/**
 * An element from `tag.class.class`, its attributes and `on…` listeners if there are any, and its children.
 * @returns {any}
 */
export function h (name, ...children) {
  const [tag, ...classes] = name.split('.')
  const isDrawn = ['svg', 'path'].includes(tag)
  const element = isDrawn ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag)
  element.classList.add(...classes)
  const attributes = children[0]?.constructor === Object ? children.shift() : {}
  for (const [key, value] of Object.entries(attributes)) {
    if (key.startsWith('on')) element.addEventListener(key.slice(2), value)
    else if (value !== false && value != null) element.setAttribute(key, value)
  }
  element.append(...present(children))
  return element
}

/** Replaces the children of an element. The keyboard's focus and the tables' scroll positions stay. */
export function fill (element, ...children) {
  const all = selector => [...element.querySelectorAll(selector)]
  const [stops, focused] = ['a, button, input, select, summary, [tabindex]', document.activeElement]
  const [place, scrolled] = [all(stops).indexOf(focused), all('.scroll').map(one => one.scrollLeft)]
  element.replaceChildren(...present(children))
  all('.scroll').forEach((one, at) => { one.scrollLeft = scrolled[at] ?? 0 })
  if (place < 0) return
  const enabled = all(stops).filter(one => !one.disabled)
  const next = enabled.find(one => one.href && one.href === focused.href) ?? all(stops).slice(place).find(one => !one.disabled)
  ;(next ?? enabled.at(-1))?.focus({ preventScroll: true })
}

export const link = (page, query, text) => h('a', { href: `#/${page}?${new URLSearchParams(query)}` }, text)
export const badge = (tone, text) => h(`span.badge.${tone}`, text)
export const message = (tone, text) => h(`p.message.${tone}`, { role: tone === 'critical' ? 'alert' : 'status' }, sentence(text))
export const failure = error => message([403, 409].includes(error.status) ? 'neutral' : 'critical', error.message)
export const heading = (title, ...more) => h('div.row.spread', h('h1', title), h('div.row', more))
export const tiles = pairs => h('dl.tiles', pairs.map(([name, value]) => h('div', h('dt', name), h('dd', value))))
export const select = options => h('select', options.map(([value, text]) => h('option', { value }, text)))

/** A card. Its title may be an array, whose further elements stand at the right. */
export function card (title, ...children) {
  const [text, ...more] = [title].flat()
  return h('section.card', more.length ? h('div.row.spread', h('h2', text), h('div.row', more)) : h('h2', text), children)
}

let fields = 0

export function field (label, control) {
  control.id = `field-${fields++}`
  return h('div.field', h('label', { for: control.id }, label), control)
}

export function form (name, submit, ...children) {
  return h(name, { onsubmit: event => { event.preventDefault(); submit() } }, children)
}

/** A command of the CLI, for the namespace that an operator has entered. Browsers have a clipboard only on HTTPS and on loopback. */
export function command (text) {
  const line = enteredNamespace() ? text.replace(/^ottla (?!namespace )/, `ottla --namespace ${enteredNamespace()} `) : text
  const onclick = async ({ target }) => {
    await navigator.clipboard.writeText(line)
    target.textContent = 'Copied'
    setTimeout(() => { target.textContent = 'Copy' }, 1500)
  }
  return h('span.command', h('code', line), navigator.clipboard && h('button.plain', { type: 'button', onclick }, 'Copy'))
}

export function bar (share) {
  const element = h('span.bar')
  element.style.setProperty('--share', `${100 * (share || 0)}%`)
  return element
}

/** A table. A column is its title, its cell, and the name of its order if it has one. `>` aligns it at the right. */
export function table (columns, rows, { empty = 'None.', sort, onSort } = {}) {
  if (!rows.length) return h('p.empty', empty)
  const tag = (name, title) => title.startsWith('>') ? `${name}.number` : name
  const head = ([title, , order]) => {
    const [text, direction] = [title.replace(/^>/, ''), order === 'name' ? 'ascending' : 'descending']
    const content = order ? h('button.plain', { onclick: () => onSort(order) }, text) : text
    return h(tag('th', title), { scope: 'col', 'aria-sort': order && order === sort && direction }, content)
  }
  const line = row => h('tr', columns.map(([title, cell]) => h(tag('td', title), cell(row))))
  return h('div.scroll', { tabindex: 0 }, h('table', h('thead', h('tr', columns.map(head))), h('tbody', rows.map(line))))
}
