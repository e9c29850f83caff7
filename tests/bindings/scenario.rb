# frozen_string_literal: true

# Prints scenario.txt.

require "ottla"

def places(positions) = positions.map { |position| position ? "#{position.partition}@#{position.offset}" : "-" }.join(" ")

def quoted(content) = content.nil? ? "-" : "\"#{content.dup.force_encoding('UTF-8')}\""

def offsets(instance) = instance.offsets("orders").map { |partition, range| "#{partition}:#{range.begin}-#{range.end}" }.join(" ")

def take(consumer, count) = places(consumer.each_batch.lazy.flat_map(&:itself).first(count))

def failure(label, with_code: false)
  yield
  abort "#{label}: no error"
rescue Ottla::Error => e
  kind = e.class.name.delete_prefix("Ottla::").delete_suffix("Error").gsub(/\B[A-Z]/, '_\0').upcase
  puts ["#{label}:", kind, *(e.kafka_code if with_code)].join(" ")
  e
end

def topics_and_reads(broker, producer)
  addresses = [broker.bootstrap_servers, broker.registry_url, broker.rest_url]
  puts "served: #{addresses.map { |address| address.sub(/\d+$/, '') }.join(' ')}"
  broker.create_topic("orders", partitions: 3, configs: { "retention.ms" => -1 })
  failure("created twice", with_code: true) { broker.create_topic("orders") }
  puts "topics: #{broker.topics.map { |pair| pair.join('=') }.join(' ')}"
  records = [
    Ottla::Record.new(key: "foobar", value: "grüße", headers: { "trace" => "1", "none" => nil }, timestamp: 1000),
    { value: "", partition: 0, timestamp: 2000 },
    { key: "", partition: 0, timestamp: 3000 }
  ]
  puts "sent: #{places(producer.produce_batch('orders', records))}"
  puts "offsets: #{offsets(broker)}"
  broker.reader("orders") do |reader|
    # An external enumerator runs on the small stack of a fiber.
    enumerator = reader.each
    3.times do
      record = enumerator.next
      headers = record.headers.map { |name, value| "#{name}=#{quoted(value)}" }
      puts ["read:", places([record]), quoted(record.key), quoted(record.value), *headers, record.timestamp].join(" ")
    end
  end
  puts "from offset 2: #{places(broker.reader('orders', offset: 2, partition: 0).first(1))}"
  puts "from time 1500: #{places(broker.reader('orders', time: 1500).first(2))}"
  failure("invalid option") { broker.producer(compression: :zip) }
end

def groups_and_transactions(broker, producer)
  broker.consumer("billing", "orders") do |consumer|
    puts "group: #{take(consumer, 3)}"
    consumer.rewind
    puts "rewound: #{take(consumer, 3)}"
    consumer.commit
  end
  producer.produce("orders", "fourth", key: "foobar")
  broker.create_topic("invoices")
  older = broker.producer(transactional_id: "biller", transaction_timeout: 60)
  broker.consumer("billing", ["orders"]) do |consumer|
    puts "next member: #{places(consumer.poll)}"
    older.transaction do
      older.produce("invoices", "aborted")
      break
    end
    older.transaction do
      older.produce("invoices", "committed")
      older.send_offsets(consumer)
    end
  end
  puts "committed: #{places(broker.reader('invoices').first(1))}"
  puts "uncommitted: #{places(broker.reader('invoices', uncommitted: true).first(2))}"
  producer.produce("orders", "fifth", key: "foobar")
  puts "after the transaction: #{places(broker.consumer('billing', 'orders', &:poll))}"
  broker.producer(transactional_id: "biller").close
  failure("older producer") { older.produce("invoices", "fenced") }
end

def share_group(broker, producer)
  broker.create_topic("jobs")
  broker.configure_group("workers", { "share.auto.offset.reset" => "earliest" })
  producer.produce("jobs", "job")
  broker.share_consumer("workers", "jobs") do |worker|
    [%i[release], %i[renew accept]].each do |verdicts|
      records = worker.each_batch(records_max: 1).first
      puts "delivery: #{places(records)} #{records.first.delivery_count}"
      verdicts.each { |verdict| worker.acknowledge(records, verdict) }
    end
  end
end

def faults(broker, producer)
  broker.create_topic("small", partitions: 2)
  broker.configure_topic("small", { "max.message.bytes" => 1000 })
  records = [{ value: "fits", partition: 0 }, { value: "x" * 2000, partition: 1 }]
  error = failure("partial send", with_code: true) { broker.producer { |plain| plain.produce_batch("small", records) } }
  puts "stored: #{places(error.stored)}"
  broker.inject(error: 29, api: "Produce", count: :always)
  failure("injected", with_code: true) { producer.produce("jobs", "refused") }
  broker.clear_faults
  broker.drop_connections
  broker.restart
  puts "after the faults: #{places([producer.produce('jobs', 'stored')])}"
end

broker = Ottla.broker(serve: %i[registry rest])
producer = broker.producer(compression: :zstd)
topics_and_reads(broker, producer)
groups_and_transactions(broker, producer)
share_group(broker, producer)
faults(broker, producer)
Ottla.connect(broker.bootstrap_servers) do |client|
  puts "connected: #{offsets(client)}"
  client.delete_topic("orders")
  failure("deleted") { offsets(client) }
end
2.times { broker.close }
failure("closed instance") { broker.topics }
failure("its producer") { producer.produce("jobs", "late") }
