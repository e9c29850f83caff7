topics:
  - {name: placed-orders, partitions: 1}
  - {name: invoices, partitions: 1}

pipelines:
  - name: billing
    source: placed-orders
    eventTypes: [order.placed]
    stages:
      - name: price
        outputs: [{name: cents, internal: true}]
      - name: bill
        dependencies: [price.cents]
        outputs: [{name: invoice, topic: invoices}]
