// An OpenID provider on loopback: `oidc-provider.js PORT AUDIENCE CLIENT SECRET SECONDS [CONSOLE_URL]`. It issues JWT access
// tokens with that lifetime to the one client, for its credentials. With the URL, anybody can log in to the client `console`.

import Provider from 'oidc-provider'

const [port, audience, client, secret, seconds, consoleUrl] = process.argv.slice(2)

const provider = new Provider(`http://127.0.0.1:${port}`, {
  clients: [{
    client_id: client, client_secret: secret, grant_types: ['client_credentials'], redirect_uris: [], response_types: []
  }, ...consoleUrl ? [{ client_id: 'console', client_secret: secret, redirect_uris: [consoleUrl] }] : []],
  features: {
    clientCredentials: { enabled: true },
    devInteractions: { enabled: Boolean(consoleUrl) },
    resourceIndicators: {
      defaultResource: () => `urn:${audience}`,
      getResourceServerInfo: () => ({ scope: '', audience, accessTokenFormat: 'jwt' })
    }
  },
  ttl: { ClientCredentials: Number(seconds) }
})
provider.listen(Number(port), '127.0.0.1')
