// Forms and questions. Each is a dialog outside of the parts that renew themselves, so no refresh touches it.

import { failure, field, fill, form, h, message } from './dom.js'

const NOTICE_MS = 6000

/**
 * A button that leads to a change. A read-only console hides it.
 * @param {string} text
 * @param {() => unknown} onclick
 * @param {string} [style] Classes, such as `.primary`.
 * @param {string} [label] Its name for screen readers, where the text repeats in a table.
 */
export const action = (text, onclick, style = '', label) => h(`button.change${style}`, { type: 'button', onclick, 'aria-label': label }, text)

/**
 * Reports a finished change for a moment.
 * @param {string} text
 * @param {string} [warning] A doubt about the change. The report then stays longer.
 */
export function notify (text, warning) {
  document.querySelector('.toast')?.remove()
  const toast = h('div.toast', warning ? message('warning', `${text}; ${warning}`) : message('healthy', text))
  document.body.append(toast)
  setTimeout(() => toast.remove(), warning ? 4 * NOTICE_MS : NOTICE_MS)
}

/**
 * @typedef {object} DialogOptions
 * @property {string} button The text of the button that submits.
 * @property {() => Promise<unknown>} submit The dialog stays if this fails, or returns `false`.
 * @property {boolean} [isDestructive] The focus then begins on Cancel, unless there is a field.
 * @property {string} [typed] A name that the person has to type first.
 */

/**
 * Opens a dialog. The result tells whether it was submitted with success.
 * @param {string} title
 * @param {unknown[]} children
 * @param {DialogOptions} options
 * @returns {Promise<boolean>}
 */
export function dialog (title, children, { button, submit, isDestructive = false, typed }) {
  const outcome = h('div.stack')
  const send = h(isDestructive ? 'button.danger' : 'button.primary', { disabled: typed !== undefined }, button)
  const cancel = h('button', { type: 'button', autofocus: isDestructive && typed === undefined, onclick: () => element.close() }, 'Cancel')
  const name = h('input', { autocomplete: 'off', autofocus: true, oninput: () => { send.disabled = name.value !== typed } })
  let isBusy = false
  const run = async () => {
    if (isBusy) return
    isBusy = cancel.disabled = true
    fill(outcome)
    try {
      if (await submit() !== false) element.close('done')
    } catch (error) {
      fill(outcome, failure(error))
    }
    isBusy = cancel.disabled = false
  }
  const oncancel = (/** @type {Event} */ event) => isBusy && event.preventDefault()
  const element = h('dialog', { 'aria-label': title, oncancel, oninput: () => fill(outcome) }, form('form.stack', run,
    h('h2', title), children, typed !== undefined && field(`Type ${typed} to confirm`, name), outcome, h('div.row.end', cancel, send)))
  document.querySelector('main')?.append(element)
  element.showModal()
  return new Promise(resolve => element.addEventListener('close', () => {
    element.remove()
    resolve(element.returnValue === 'done')
  }))
}

/**
 * Rows of a name and a value, to which a person adds more. `read` returns those that are not empty.
 * @param {string} noun
 * @param {string} [names] The id of a list of suggestions.
 */
export function pairs (noun, names) {
  const rows = h('div.stack')
  const add = () => {
    const name = h('input', { list: names, autocomplete: 'off' })
    const remove = h('button', { type: 'button', onclick: () => row.remove() }, 'Remove')
    const row = h('div.row.pair', field(`Name of the ${noun}`, name), field(`Value of the ${noun}`, h('input', { autocomplete: 'off' })), remove)
    rows.append(row)
    name.focus()
  }
  /** @returns {string[][]} */
  const read = () => [...rows.children]
    .map(row => [...row.querySelectorAll('input')].map(input => input.value))
    .filter(([name, value]) => name || value)
  return { element: [rows, h('div.row', h('button', { type: 'button', onclick: add }, `Add ${noun}`))], read }
}
