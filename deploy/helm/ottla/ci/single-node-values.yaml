singleNode: true
tls: {enabled: true, existingSecret: certificate}
external: {type: NodePort, host: 192.0.2.1, allowAnonymous: true}
topics: [{name: orders}]
