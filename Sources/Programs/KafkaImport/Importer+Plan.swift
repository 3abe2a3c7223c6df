import HoldfastBytes
import HoldfastClient
import HoldfastKafkaWire

extension Importer {
    /// Reads both sides, and says what would be copied. Topics that cannot be copied are added to `failures`.
    package func plan() throws -> ImportPlan {
        let creations = try create(try survey().creations, validateOnly: true)
        var plan = ImportPlan(sourceID: source.engine.clusterID ?? "", finishedTopics: finishedTopics.keys.sorted())
        plan.topics = sortedTopics.map { .init(name: $0.name, partitions: $0.partitions.count, isResumed: true) }
        plan.topics += creations.map {
            .init(name: $0.name, partitions: $0.partitions, isResumed: false, skippedSettings: $0.settings.skipped)
        }
        plan.topics.sort { $0.name < $1.name }
        let names = Set(plan.topics.map(\.name))
        for group in try readGroups(ofTopics: names) {
            if group.isShared {
                plan.shareGroups.append(group.name)
            } else if group.offsets.isEmpty {
                continue
            } else if group.isSelected {
                plan.groups.append(group.name)
            } else {
                plan.unselectedGroups.append(group.name)
            }
        }
        do {
            try addSizes(to: &plan)
        } catch let error as HoldfastError {
            plan.sizeProblem = error.description
        }
        return plan
    }

    private func addSizes(to plan: inout ImportPlan) throws {
        let copies = try destination.disks()
        plan.freeBytes = copies.freeBytes
        let sizes = try source.disks().topicBytes
        var needed: Int64 = 0
        for (position, topic) in plan.topics.enumerated() {
            plan.topics[position].bytes = sizes[topic.name]
            needed += max(
                sizes[topic.name, default: 0] - copies.topicBytes[settings.prefix + topic.name, default: 0], 0)
        }
        plan.neededBytes = needed
    }
}

extension ImportCluster {
    /// Size of the largest replicas of each topic, and the least free space of a broker (KIP-113, KIP-827). Brokers
    /// that do not answer are left out, unless none answers.
    fileprivate func disks() throws -> (topicBytes: [String: Int64], freeBytes: Int64?) {
        let responses: [Result<DescribeLogDirsResponse, HoldfastError>] = try results(
            of: engine.metadata.brokers.keys.sorted()
        ) { kafka.attempt(DescribeLogDirsRequest(topics: nil), at: $0, $1) }
        let answers = responses.compactMap { if case .success(let response) = $0 { response } else { nil } }
        if answers.isEmpty { _ = try responses.first.required("the brokers").get() }
        var sizes: [TopicPartition: Int64] = [:]
        var free: [Int64] = []
        for response in answers {
            try response.errorCode.check("\(title): describing the log directories")
            for directory in response.results {
                if directory.usableBytes >= 0 { free.append(directory.usableBytes) }
                for topic in directory.topics where topic.name.isPossibleTopic {
                    for partition in topic.partitions {
                        let key = TopicPartition(topic: topic.name.description, partition: partition.partitionIndex)
                        // The upper limit keeps the sums from overflowing.
                        sizes[key] = max(sizes[key, default: 0], min(partition.partitionSize, 1 << 44))
                    }
                }
            }
        }
        return (Dictionary(sizes.map { ($0.key.topic, $0.value) }, uniquingKeysWith: +), free.min())
    }
}
