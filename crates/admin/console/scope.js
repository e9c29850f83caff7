// The namespace of this tab: the user's own, or one that an operator has entered.

/** @returns {string?} */
export const enteredNamespace = () => sessionStorage.getItem('namespace')

/** Whether the user belongs to a namespace, and so sees nothing of the cluster. */
export const isConfined = () => document.documentElement.dataset.confined === 'true'

export const isInside = () => isConfined() || enteredNamespace() !== null

/**
 * Loads the console anew, so that no page or dialog of the former namespace stays.
 * @param {string?} name Null leaves the namespace.
 */
export function switchNamespace (name) {
  if (name === null) sessionStorage.removeItem('namespace')
  else sessionStorage.setItem('namespace', name)
  history.replaceState(null, '', name === null ? '#/namespaces' : '#/topics')
  location.reload()
}
