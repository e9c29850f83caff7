# frozen_string_literal: true

module Ottla
  # A record to send. Headers are a hash or pairs. Without a partition, its key places it as Kafka's Java client does.
  Record = Data.define(:value, :key, :headers, :partition, :timestamp) do
    def initialize(value: nil, key: nil, headers: [], partition: nil, timestamp: nil) = super
  end

  # The place of a stored record.
  Position = Data.define(:topic, :partition, :offset)

  # A record that was read. Its key, its value and the values of its headers are binary strings or nil.
  # Its delivery count begins at 1 in a share group, and is 0 elsewhere.
  StoredRecord = Data.define(:topic, :partition, :offset, :key, :value, :headers, :timestamp, :delivery_count)

  # The base of all errors of the library.
  class Error < StandardError
    # Kafka's error code, if a broker has sent one.
    attr_reader :kafka_code
    # After a failed send, the position of each record that is known to be stored, or nil. It may be empty if none is.
    attr_reader :stored

    def initialize(message = nil, kafka_code: nil, stored: [])
      super(message)
      @kafka_code = kafka_code
      @stored = stored
    end
  end

  # Repeating the call does not help.
  class InvalidError < Error; end
  # The topic or partition does not exist.
  class NotFoundError < Error; end
  # The topic exists.
  class AlreadyExistsError < Error; end
  # The credentials are wrong, or lack a right.
  class DeniedError < Error; end
  # No answer came in time. A write may have taken effect.
  class UnavailableError < Error; end
  # Another process owns the bucket. The message names it.
  class BusyError < Error; end
  # Another producer has the transactional id, or another member the records.
  class FencedError < Error; end
  # The transaction has to be aborted.
  class AbortError < Error; end
  # The handle is closed, or this process is the child of a fork.
  class ClosedError < Error; end
end
