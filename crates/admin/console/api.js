// Requests to the node, and parts of a page that renew themselves.

import { failure, fill, h } from './dom.js'
import { enteredNamespace } from './scope.js'

const REFRESH_MS = 5000

/** Sends a request. A failure has the node's `message` and `status`. An ended session leads to the login. */
export async function request (method, path, body, credential) {
  const token = sessionStorage.getItem('token')
  const headers = { 'ottla-command': '1', 'content-type': 'application/json' }
  if (credential || token) headers.authorization = credential ?? `Bearer ${token}`
  if (enteredNamespace()) headers['ottla-namespace'] = enteredNamespace()
  const response = await fetch(`v1/${path}`, { method, headers, body: JSON.stringify(body) }).catch(() => null)
  const result = await response?.json().catch(() => null)
  if (response?.ok && result) return result
  if (response?.status === 401 && token) forgetSession()
  throw Object.assign(new Error(result?.message ?? 'this node does not answer'), { status: response?.status })
}

export function forgetSession () {
  sessionStorage.removeItem('token')
  sessionStorage.removeItem('namespace')
  location.reload()
}

/** A query string, without the parameters that are null. An array repeats its parameter. */
export const query = parameters => new URLSearchParams(Object.entries(parameters)
  .flatMap(([name, values]) => [values ?? []].flat().map(value => [name, value])))

export const get = (path, parameters = {}) => request('GET', `${path}?${query(parameters)}`)

/**
 * An element with the children that `load` returns, renewed while it is on a visible page. `refresh` renews it now.
 * A selection or a focused field in it delays the renewal.
 */
export function live (load) {
  const element = h('div.stack', { 'aria-busy': true }, h('p.empty', 'Loading…'))
  let [timer, latest] = [0, 0]
  const tick = () => {
    const isSelected = !getSelection().isCollapsed && element.contains(getSelection().anchorNode)
    const isEdited = element.querySelector('input:focus, select:focus, textarea:focus')
    if (!element.isConnected) return
    if (document.hidden || isSelected || isEdited) timer = setTimeout(tick, 1000)
    else element.refresh()
  }
  element.refresh = async () => {
    clearTimeout(timer)
    const own = ++latest
    // A denial is audited, and would not change.
    const [children, isDenied] = await load().then(loaded => [loaded], error => [failure(error), error.status === 403])
    if (own !== latest) return
    fill(element, children)
    element.removeAttribute('aria-busy')
    if (!isDenied) timer = setTimeout(tick, REFRESH_MS)
  }
  element.refresh()
  return element
}
