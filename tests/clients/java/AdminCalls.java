import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeClusterOptions;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.clients.admin.GroupListing;
import org.apache.kafka.clients.admin.ListOffsetsResult.ListOffsetsResultInfo;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.admin.RemoveMembersFromConsumerGroupOptions;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.admin.UpdateFeaturesOptions;
import org.apache.kafka.clients.admin.UserScramCredentialDeletion;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicCollection;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionReplica;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.acl.AccessControlEntry;
import org.apache.kafka.common.acl.AclBinding;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.acl.AclOperation;
import org.apache.kafka.common.acl.AclPermissionType;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.BrokerIdNotRegisteredException;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.LogDirNotFoundException;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.errors.ResourceNotFoundException;
import org.apache.kafka.common.errors.SecurityDisabledException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.quota.ClientQuotaFilterComponent;
import org.apache.kafka.common.resource.PatternType;
import org.apache.kafka.common.resource.ResourcePattern;
import org.apache.kafka.common.resource.ResourceType;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Calls each method of the Java client's Admin that applies to Ottla, and checks the answers. */
final class AdminCalls {
    private static final Duration WITHIN = Duration.ofSeconds(60);

    private final String bootstrap;
    private final String topic;
    private final String group;
    private final String made;
    private final TopicPartition first;
    private final TopicPartition second;
    /** Records in each partition of the topic. */
    private final long end;
    private final Admin admin;

    AdminCalls(Map<String, String> options) {
        bootstrap = options.get("bootstrap");
        topic = options.get("topic");
        group = options.get("group");
        made = topic + "-made";
        first = new TopicPartition(topic, 0);
        second = new TopicPartition(topic, 1);
        end = Long.parseLong(options.get("count")) / Long.parseLong(options.get("partitions"));
        admin = Admin.create(Map.of("bootstrap.servers", bootstrap, "enable.metrics.push", "true"));
    }

    void run() throws Exception {
        try (admin) {
            topics();
            configs();
            partitions();
            records();
            groups();
            members();
            cluster();
            credentials();
            acls();
            Uuid id = get(admin.describeTopics(List.of(made)).allTopicNames()).get(made).topicId();
            get(admin.deleteTopics(TopicCollection.ofTopicIds(List.of(id))).all());
            check(admin.clientInstanceId(WITHIN) != null, "no client instance id");
        }
        transactions();
    }

    private static <T> T get(KafkaFuture<T> answer) throws Exception {
        return answer.get(WITHIN.toSeconds(), TimeUnit.SECONDS);
    }

    private static void check(boolean holds, Object found) {
        if (!holds) {
            throw new IllegalStateException("not as expected: " + found);
        }
    }

    /** Repeats a look at something that changes: another broker may not know it yet. */
    private static <T> void until(Callable<KafkaFuture<T>> look, Predicate<T> wanted) throws Exception {
        long begin = System.nanoTime();
        for (T seen = get(look.call()); !wanted.test(seen); seen = get(look.call())) {
            check(System.nanoTime() - begin < WITHIN.toNanos(), seen);
            Thread.sleep(50);
        }
    }

    private static void refused(Class<? extends Exception> error, KafkaFuture<?> answer) throws Exception {
        try {
            check(false, get(answer));
        } catch (ExecutionException refusal) {
            check(error.isInstance(refusal.getCause()), refusal);
        }
    }

    private TopicDescription describeMade() throws Exception {
        return get(admin.describeTopics(List.of(made)).allTopicNames()).get(made);
    }

    private void topics() throws Exception {
        NewTopic topic = new NewTopic(made, Optional.of(2), Optional.empty()).configs(Map.of("retention.ms", "60000"));
        get(admin.createTopics(List.of(topic)).all());
        refused(TopicExistsException.class, admin.createTopics(List.of(topic)).all());
        until(() -> admin.listTopics().names(), names -> names.contains(made));
        get(admin.createPartitions(Map.of(made, NewPartitions.increaseTo(3))).all());
        until(() -> admin.describeTopics(List.of(made)).allTopicNames(),
                topics -> topics.get(made).partitions().size() == 3);
    }

    private void configs() throws Exception {
        ConfigResource resource = new ConfigResource(ConfigResource.Type.TOPIC, made);
        alter(resource, "retention.ms", "70000");
        until(() -> admin.describeConfigs(List.of(resource)).all(),
                all -> all.get(resource).get("retention.ms").value().equals("70000"));
        AlterConfigOp wrong = new AlterConfigOp(new ConfigEntry("retention.ms", "soon"), AlterConfigOp.OpType.SET);
        refused(InvalidConfigurationException.class,
                admin.incrementalAlterConfigs(Map.of(resource, List.of(wrong))).all());
        alter(new ConfigResource(ConfigResource.Type.BROKER, ""), "log.cleaner.threads", "2");
        ConfigResource metrics = new ConfigResource(ConfigResource.Type.CLIENT_METRICS, "of-" + topic);
        alter(metrics, "interval.ms", "60000");
        until(() -> admin.listConfigResources().all(), all -> all.contains(metrics) && all.contains(resource));
    }

    private void alter(ConfigResource resource, String name, String value) throws Exception {
        AlterConfigOp set = new AlterConfigOp(new ConfigEntry(name, value), AlterConfigOp.OpType.SET);
        get(admin.incrementalAlterConfigs(Map.of(resource, List.of(set))).all());
    }

    private void partitions() throws Exception {
        TopicPartition partition = new TopicPartition(made, 0);
        int leader = describeMade().partitions().get(0).leader().id();
        Optional<Throwable> elected =
                get(admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).partitions()).get(partition);
        check(elected.orElse(null) instanceof ElectionNotNeededException, elected);
        NewPartitionReassignment replicas = new NewPartitionReassignment(List.of(leader));
        get(admin.alterPartitionReassignments(Map.of(partition, Optional.of(replicas))).all());
        check(get(admin.listPartitionReassignments().reassignments()).isEmpty(), "a partition moves");
        TopicPartitionReplica replica = new TopicPartitionReplica(made, 0, leader);
        check(get(admin.describeReplicaLogDirs(List.of(replica)).all()).containsKey(replica), replica);
        Set<String> directories = get(admin.describeLogDirs(List.of(leader)).allDescriptions()).get(leader).keySet();
        check(directories.size() == 1, directories);
        // The partition is in the only directory, and can go to no other.
        get(admin.alterReplicaLogDirs(Map.of(replica, directories.iterator().next())).all());
        refused(LogDirNotFoundException.class, admin.alterReplicaLogDirs(Map.of(replica, "/var/kafka")).all());
    }

    private long offset(OffsetSpec which) throws Exception {
        ListOffsetsResultInfo found = get(admin.listOffsets(Map.of(first, which)).partitionResult(first));
        return found.offset();
    }

    private void records() throws Exception {
        check(offset(OffsetSpec.latest()) == end, "the end");
        check(offset(OffsetSpec.forTimestamp(1)) == 0, "a time before the first record");
        check(offset(OffsetSpec.maxTimestamp()) == end - 1, "the last timestamp");
        RecordsToDelete before = RecordsToDelete.beforeOffset(5);
        check(get(admin.deleteRecords(Map.of(first, before)).lowWatermarks().get(first)).lowWatermark() == 5, before);
        until(() -> admin.listOffsets(Map.of(first, OffsetSpec.earliest())).partitionResult(first),
                start -> start.offset() == 5);
        int producers = get(admin.describeProducers(List.of(first)).partitionResult(first)).activeProducers().size();
        check(producers == 1, producers);
    }

    /** A group that has offsets and no members. */
    private void groups() throws Exception {
        Map<TopicPartition, OffsetAndMetadata> offsets =
                Map.of(first, new OffsetAndMetadata(7), second, new OffsetAndMetadata(8));
        get(admin.alterConsumerGroupOffsets(group, offsets).all());
        check(get(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata()).equals(offsets), offsets);
        List<String> names = get(admin.listGroups().all()).stream().map(GroupListing::groupId).toList();
        check(names.contains(group), names);
        check(get(admin.describeClassicGroups(List.of(group)).all()).get(group).members().isEmpty(), group);
        get(admin.deleteConsumerGroupOffsets(group, Set.of(second)).all());
        int left = get(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata()).size();
        check(left == 1, left);
        get(admin.deleteConsumerGroups(List.of(group)).all());
    }

    /** A group with one member, which is removed. */
    private void members() throws Exception {
        String withMember = group + "-with-member";
        Map<String, Object> settings =
                Map.of("bootstrap.servers", bootstrap, "group.id", withMember, "enable.auto.commit", "false");
        try (KafkaConsumer<byte[], byte[]> member =
                new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            member.subscribe(List.of(topic));
            while (member.assignment().isEmpty()) {
                member.poll(Duration.ofMillis(100));
            }
            // A group without members and offsets does not exist.
            member.commitSync(Map.of(first, new OffsetAndMetadata(7)));
            var described = get(admin.describeConsumerGroups(List.of(withMember)).all()).get(withMember);
            check(described.groupState() == GroupState.STABLE && described.members().size() == 1, described);
            get(admin.removeMembersFromConsumerGroup(withMember, new RemoveMembersFromConsumerGroupOptions()).all());
            until(() -> admin.describeConsumerGroups(List.of(withMember)).describedGroups().get(withMember),
                    now -> now.members().isEmpty());
        }
    }

    private void cluster() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
        check(!get(cluster.nodes()).isEmpty() && !get(cluster.clusterId()).isEmpty(), "the nodes");
        check(get(cluster.controller()) != null && !get(cluster.authorizedOperations()).isEmpty(), "the operations");
        check(!get(admin.describeMetadataQuorum().quorumInfo()).voters().isEmpty(), "no voters");
        short level = get(admin.describeFeatures().featureMetadata())
                .finalizedFeatures().get("metadata.version").maxVersionLevel();
        FeatureUpdate same = new FeatureUpdate(level, FeatureUpdate.UpgradeType.UPGRADE);
        get(admin.updateFeatures(Map.of("metadata.version", same), new UpdateFeaturesOptions().validateOnly(true)).all());
        refused(BrokerIdNotRegisteredException.class, admin.unregisterBroker(9_999).all());

        ClientQuotaEntity user = new ClientQuotaEntity(Map.of(ClientQuotaEntity.USER, topic));
        ClientQuotaAlteration.Op rate = new ClientQuotaAlteration.Op("producer_byte_rate", 1_000.0);
        get(admin.alterClientQuotas(List.of(new ClientQuotaAlteration(user, List.of(rate)))).all());
        ClientQuotaFilter ofUser =
                ClientQuotaFilter.containsOnly(List.of(ClientQuotaFilterComponent.ofEntity(ClientQuotaEntity.USER, topic)));
        until(() -> admin.describeClientQuotas(ofUser).entities(), quotas -> quotas.containsKey(user));
    }

    /** The credential of a user who is called like the topic. */
    private void credentials() throws Exception {
        ScramCredentialInfo info = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 8_192);
        get(admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion(topic, info, "secret"))).all());
        var described = get(admin.describeUserScramCredentials().all()).get(topic);
        check(described != null && described.credentialInfos().equals(List.of(info)), described);
        UserScramCredentialDeletion deletion = new UserScramCredentialDeletion(topic, ScramMechanism.SCRAM_SHA_256);
        get(admin.alterUserScramCredentials(List.of(deletion)).all());
        refused(ResourceNotFoundException.class, admin.alterUserScramCredentials(List.of(deletion)).all());
        refused(ResourceNotFoundException.class,
                admin.describeUserScramCredentials(List.of(topic)).description(topic));
    }

    /** These answer as a Kafka without an authorizer. */
    private void acls() throws Exception {
        AclBinding anybodyReads = new AclBinding(
                new ResourcePattern(ResourceType.TOPIC, topic, PatternType.LITERAL),
                new AccessControlEntry("User:*", "*", AclOperation.READ, AclPermissionType.ALLOW));
        refused(SecurityDisabledException.class, admin.createAcls(List.of(anybodyReads)).all());
        refused(SecurityDisabledException.class, admin.describeAcls(AclBindingFilter.ANY).values());
        refused(SecurityDisabledException.class, admin.deleteAcls(List.of(AclBindingFilter.ANY)).all());
    }

    /** An operator sees an open transaction, and ends it. */
    private void transactions() throws Exception {
        Properties settings = new Properties();
        settings.put("bootstrap.servers", bootstrap);
        try (Admin operator = Admin.create(settings)) {
            settings.put("transactional.id", topic);
            try (KafkaProducer<byte[], byte[]> producer =
                    new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
                producer.initTransactions();
                producer.beginTransaction();
                producer.send(new ProducerRecord<>(topic, 0, null, new byte[1])).get();
                check(get(operator.listTransactions().all()).stream().anyMatch(one -> one.transactionalId().equals(topic)),
                        "the transaction is not listed");
                check(get(operator.describeTransactions(List.of(topic)).all()).get(topic).topicPartitions().size() == 1,
                        "the transaction has other partitions");
                get(operator.fenceProducers(List.of(topic)).all());
                producer.commitTransaction();
                check(false, "a fenced producer commits");
            } catch (ProducerFencedException fenced) {
                // As it must be.
            }
        }
    }
}
