"""Calls each method of confluent-kafka's AdminClient that applies to Ottla, and checks the answers."""

import records
from confluent_kafka import (ConsumerGroupTopicPartitions, ElectionType, KafkaError, KafkaException, TopicCollection,
                             TopicPartition)
from confluent_kafka.admin import (AclBinding, AclBindingFilter, AclOperation, AclPermissionType, AdminClient,
                                   AlterConfigOpType, ConfigEntry, ConfigResource, NewPartitions, NewTopic, OffsetSpec,
                                   ResourcePatternType, ResourceType, ScramCredentialInfo, ScramMechanism,
                                   UserScramCredentialDeletion, UserScramCredentialUpsertion)

WITHIN = 60


def one(futures):
    """The answer about the only item of a request."""
    [future] = futures.values()
    return future.result(WITHIN)


def refused(code, futures):
    try:
        answer = one(futures)
    except KafkaException as refusal:
        assert refusal.args[0].code() == code, refusal
        return
    raise AssertionError(f"not refused: {answer}")


def run(a):
    client = AdminClient({"bootstrap.servers": a.bootstrap})
    made = a.topic + "-made"
    topics(client, made)
    configs(client, made)
    offsets(client, a)
    groups(client, a)
    cluster(client, made)
    credentials(client, a.topic)
    acls(client, a.topic)
    one(client.delete_topics([made]))
    print("done")


def topics(client, made):
    topic = NewTopic(made, num_partitions=2, config={"retention.ms": "60000"})
    one(client.create_topics([topic]))
    refused(KafkaError.TOPIC_ALREADY_EXISTS, client.create_topics([topic]))
    records.until(lambda: made in client.list_topics(timeout=WITHIN).topics)
    one(client.create_partitions([NewPartitions(made, 3)]))
    records.until(lambda: len(one(client.describe_topics(TopicCollection([made]))).partitions) == 3)


def configs(client, made):
    def config(name):
        return one(client.describe_configs([ConfigResource(ConfigResource.Type.TOPIC, made)]))[name].value

    def change(value):
        entry = ConfigEntry("retention.ms", value, incremental_operation=AlterConfigOpType.SET)
        return ConfigResource(ConfigResource.Type.TOPIC, made, incremental_configs=[entry])

    one(client.incremental_alter_configs([change("70000")]))
    records.until(lambda: config("retention.ms") == "70000")
    refused(KafkaError.INVALID_CONFIG, client.incremental_alter_configs([change("soon")]))
    # The older method replaces all configs.
    state = ConfigResource(ConfigResource.Type.TOPIC, made, set_config={"max.message.bytes": "2000000"})
    one(client.alter_configs([state]))
    records.until(lambda: config("retention.ms") == "604800000")


def offsets(client, a):
    first = TopicPartition(a.topic, 0)

    def offset(spec):
        return one(client.list_offsets({first: spec})).offset

    end = a.count // a.partitions
    assert offset(OffsetSpec.latest()) == end
    assert offset(OffsetSpec.max_timestamp()) == end - 1
    assert offset(OffsetSpec.for_timestamp(1)) == 0
    assert one(client.delete_records([TopicPartition(a.topic, 0, 5)])).low_watermark == 5
    records.until(lambda: offset(OffsetSpec.earliest()) == 5)


def groups(client, a):
    committed = [TopicPartition(a.topic, 0, 7), TopicPartition(a.topic, 1, 8)]
    one(client.alter_consumer_group_offsets([ConsumerGroupTopicPartitions(a.group, committed)]))
    found = one(client.list_consumer_group_offsets([ConsumerGroupTopicPartitions(a.group)])).topic_partitions
    assert sorted((one.partition, one.offset) for one in found) == [(0, 7), (1, 8)], found
    listed = client.list_consumer_groups().result(WITHIN)
    assert not listed.errors and a.group in [group.group_id for group in listed.valid], listed.valid
    assert not one(client.describe_consumer_groups([a.group])).members
    one(client.delete_consumer_groups([a.group]))


def cluster(client, made):
    described = client.describe_cluster(include_authorized_operations=True).result(WITHIN)
    assert described.cluster_id and described.nodes and described.authorized_operations, described
    first = TopicPartition(made, 0)
    [elected] = client.elect_leaders(ElectionType.PREFERRED, [first]).result(WITHIN).values()
    assert elected.code() == KafkaError.ELECTION_NOT_NEEDED, elected


def credentials(client, user):
    info = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 8192)
    one(client.alter_user_scram_credentials([UserScramCredentialUpsertion(user, info, b"secret")]))
    [found] = client.describe_user_scram_credentials().result(WITHIN)[user].scram_credential_infos
    assert (found.mechanism, found.iterations) == (ScramMechanism.SCRAM_SHA_256, 8192), found
    deletion = UserScramCredentialDeletion(user, ScramMechanism.SCRAM_SHA_256)
    one(client.alter_user_scram_credentials([deletion]))
    refused(KafkaError.RESOURCE_NOT_FOUND, client.alter_user_scram_credentials([deletion]))
    refused(KafkaError.RESOURCE_NOT_FOUND, client.describe_user_scram_credentials([user]))


def acls(client, topic):
    """These answer as a Kafka without an authorizer."""
    anybody_reads = AclBinding(ResourceType.TOPIC, topic, ResourcePatternType.LITERAL, "User:*", "*", AclOperation.READ,
                               AclPermissionType.ALLOW)
    refused(KafkaError.SECURITY_DISABLED, client.create_acls([anybody_reads]))
    every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY,
                             AclPermissionType.ANY)
    # The library does not report the error.
    assert client.describe_acls(every).result(WITHIN) == []
    refused(KafkaError.SECURITY_DISABLED, client.delete_acls([every]))
