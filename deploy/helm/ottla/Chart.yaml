apiVersion: v2
name: ottla
description: A Kafka-compatible broker cluster that keeps its records in an object store
type: application
version: 0.5.0
appVersion: "0.5.0"
kubeVersion: ">=1.30.0-0"
keywords: [kafka, streaming, s3]
annotations:
  licenses: Apache-2.0
