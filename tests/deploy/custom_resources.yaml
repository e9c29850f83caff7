# The fields of custom resources that the chart may use, as strict schemas of their `spec`.
x-string: &string {type: string}
x-strings: &strings {type: array, items: *string}

Certificate:
  additionalProperties: false
  required: [secretName, issuerRef]
  properties:
    commonName: {type: string, maxLength: 64}
    secretName: *string
    duration: {type: string, pattern: "^[0-9]+h$"}
    isCA: {type: boolean}
    dnsNames: *strings
    ipAddresses: *strings
    usages: {type: array, items: {enum: [digital signature, server auth, client auth]}}
    privateKey:
      additionalProperties: false
      properties: {algorithm: {enum: [RSA, ECDSA, Ed25519]}, size: {type: integer}, rotationPolicy: {enum: [Never, Always]}}
    issuerRef:
      additionalProperties: false
      required: [name]
      properties: {name: *string, kind: *string, group: *string}

Issuer:
  additionalProperties: false
  minProperties: 1
  maxProperties: 1
  properties:
    selfSigned: {type: object, maxProperties: 0}
    ca: {additionalProperties: false, required: [secretName], properties: {secretName: *string}}

ServiceMonitor:
  additionalProperties: false
  required: [selector, endpoints]
  properties:
    selector: {additionalProperties: false, properties: {matchLabels: {type: object, additionalProperties: *string}}}
    podTargetLabels: *strings
    endpoints:
      type: array
      items:
        additionalProperties: false
        properties:
          port: *string
          path: *string
          interval: {type: string, pattern: "^([0-9]+(ms|s|m|h))+$"}
          relabelings:
            type: array
            items: {additionalProperties: false, properties: {action: *string, targetLabel: *string, replacement: *string}}

# promtool checks the groups.
PrometheusRule:
  additionalProperties: false
  required: [groups]
  properties: {groups: {type: array}}
