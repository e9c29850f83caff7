// The login: by password, or by OpenID Connect with PKCE. The page keeps only the token of its session.

import { get, request } from './api.js'
import { field, fill, form, h, message } from './dom.js'

const encoded = text => new TextEncoder().encode(text)
const base64 = bytes => btoa(String.fromCharCode(...new Uint8Array(bytes)))
const base64Url = bytes => base64(bytes).replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')
const secret = () => base64Url(crypto.getRandomValues(new Uint8Array(32)))
const redirectUri = location.origin + location.pathname

export const brand = tag => h(`${tag}.brand`, h('img', { src: 'console/icon.svg', alt: '', width: 28, height: 28 }), 'Ottla')

async function beginOidc () {
  if (!isSecureContext) throw new Error('single sign-on needs HTTPS')
  const [url, state, verifier] = [new URL((await get('oidc')).url), secret(), secret()]
  sessionStorage.setItem('oidc', JSON.stringify({ state, verifier, page: location.hash }))
  url.searchParams.set('redirect_uri', redirectUri)
  url.searchParams.set('state', state)
  url.searchParams.set('code_challenge', base64Url(await crypto.subtle.digest('SHA-256', encoded(verifier))))
  location.assign(url)
}

/** Ends a login, if the provider has just sent the browser back. */
export async function finishOidc () {
  const [answer, begun] = [new URLSearchParams(location.search), JSON.parse(sessionStorage.getItem('oidc'))]
  if (!answer.has('state')) return
  sessionStorage.removeItem('oidc')
  history.replaceState(null, '', redirectUri + (begun?.page ?? ''))
  if (answer.get('state') !== begun?.state) throw new Error('this login did not begin in this tab; log in again')
  if (!answer.has('code')) throw new Error(`the provider refused the login: ${answer.get('error_description') ?? answer.get('error')}`)
  const { token } = await request('POST', 'oidc', { code: answer.get('code'), verifier: begun.verifier, redirectUri })
  sessionStorage.setItem('token', token)
}

export function loginPage (methods, problem, enter) {
  const frame = content => h('main.login', brand('h1'), content)
  if (methods.needsHttps) return frame(h('p.card', h('a', { href: `https://${location.host}/` }, 'Continue with HTTPS')))
  const outcome = h('div.stack')
  const fail = error => fill(outcome, message('critical', error.message))
  const user = h('input', { autocomplete: 'username', required: true, autofocus: true })
  const password = h('input', { type: 'password', autocomplete: 'current-password', required: true })
  const submit = async () => {
    const { token } = await request('POST', 'session', {}, `Basic ${base64(encoded(`${user.value}:${password.value}`))}`)
    sessionStorage.setItem('token', token)
    await enter()
  }
  if (problem) fail(problem)
  return frame(form('form.card', () => submit().catch(fail),
    field('User', user), field('Password', password), outcome, h('button.primary', 'Log in'),
    methods.oidc && h('button', { type: 'button', onclick: () => beginOidc().catch(fail) }, 'Use single sign-on')))
}
