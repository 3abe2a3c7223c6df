import HoldfastBytes
import HoldfastKafkaWire
import HoldfastRecords
import HoldfastSimulatedIO

/// Client that creates the workload's topics. When producers have finished with a topic, it audits and deletes it.
final class TopicAdminClient: KafkaClient {
    /// Value of `retention.ms`: longer than a run, so that no record expires. Only a minority of the clocks jumps, and
    /// records expire by the clocks of a majority.
    private static let retentionMilliseconds = 600_000

    private(set) var isAudited = false
    private var isEnding = false
    /// True while a topic is read for an audit, or deleted.
    private var isBusy = false
    /// All values read from the topic under audit, by partition.
    private var contents: [[History.Value]] = []
    private var ends: [Int64] = []
    /// Number of times that the audit has reread the topic to find late records.
    private var attempts = 0

    func begin() {
        create(simulation.workload.addTopic())
        scheduleNext()
        pollClosedTopics()
    }

    private func retryLater(_ body: @escaping () -> Void) {
        simulation.after(random.between(30_000...150_000), body)
    }

    private var anyMachine: Int { random.below(simulation.machines.count) }

    // MARK: Creating

    private func scheduleNext() {
        let lifetime = simulation.plan.topicLifetime
        simulation.after(random.between(lifetime / 2...lifetime * 3 / 2)) { [unowned self] in
            guard !self.isEnding else { return }
            if self.simulation.workload.topics.last?.phase == .open {
                self.create(self.simulation.workload.addTopic())
            }
            self.scheduleNext()
        }
    }

    private func create(_ topic: WorkloadTopic) {
        simulation.topicHistory.request(for: .created, of: topic.number)
        var configs = [CreateTopicsRequest.Config(name: "retention.ms", value: "\(Self.retentionMilliseconds)")]
        if simulation.plan.isRelaxed(topic: topic.number) {
            configs.append(.init(name: "holdfast.flush", value: "async"))
        }
        if simulation.plan.allowsLeaderAcks(topic: topic.number) {
            configs.append(.init(name: "holdfast.acks.leader", value: "allow"))
        }
        let creation = CreateTopicsRequest.Topic(
            name: topic.name, numPartitions: Int32(simulation.plan.partitions), replicationFactor: -1, assignments: [],
            configs: configs)
        let request = CreateTopicsRequest(topics: [creation], timeoutMs: timeoutMs)
        call(request, to: anyMachine, extraTime: 1_000_000, as: CreateTopicsResponse.self) { [unowned self] response in
            switch response?.topics.first?.errorCode {
            case .some(.none), .some(.topicAlreadyExists):
                self.simulation.topicHistory.confirm(.created, of: topic.number)
                self.simulation.workload.opened(topic.number)
            case nil:
                self.simulation.topicHistory.mayBeRecreated(topic.number)
                self.retryLater { [unowned self] in self.create(topic) }
            case .some(let code) where code.isRetriable:
                self.simulation.logEvent("director", "is told", "\(code.name), creating \(topic.name)")
                // The request may still create the topic later.
                if code == .requestTimedOut { self.simulation.topicHistory.mayBeRecreated(topic.number) }
                self.retryLater { [unowned self] in self.create(topic) }
            case .some(let code): self.simulation.fail("topic \(topic.name) cannot be created: \(code.name)")
            }
        }
    }

    // MARK: Auditing

    /// Checks every 100 ms for a topic that producers have finished with, and audits and deletes that topic.
    private func pollClosedTopics() {
        simulation.after(100_000) { [unowned self] in
            self.pollClosedTopics()
            guard !self.isBusy, !self.isEnding else { return }
            let topics = self.simulation.workload.topics
            let done = topics.first { $0.phase == .closing && self.simulation.workload.isQuiet($0.number) }
            if let done { self.audit(done) { [unowned self] in self.delete(done) } }
        }
    }

    private func audit(_ topic: WorkloadTopic, then: @escaping () -> Void) {
        isBusy = true
        attempts = 0
        contents = Array(repeating: [], count: simulation.plan.partitions)
        ends = []
        findLeader { [unowned self] in self.findEnds(topic, then: then) }
    }

    private func findEnds(_ topic: WorkloadTopic, then: @escaping () -> Void) {
        guard let leader else { return retryLater { [unowned self] in self.audit(topic, then: then) } }
        let partitions = 0..<simulation.plan.partitions
        let request = ListOffsetsRequest(topic.name, partitions: partitions)
        call(request, to: leader, as: ListOffsetsResponse.self) { [unowned self] response in
            let found = response?.topics.first?.partitions ?? []
            guard found.count == partitions.count, found.allSatisfy({ $0.errorCode == .none }) else {
                self.forgetLeader()
                return self.retryLater { [unowned self] in self.audit(topic, then: then) }
            }
            self.ends = found.map(\.offset)
            self.read(topic, then: then)
        }
    }

    private func read(_ topic: WorkloadTopic, then: @escaping () -> Void) {
        guard let leader else { return retryLater { [unowned self] in self.audit(topic, then: then) } }
        if zip(contents, ends).allSatisfy({ Int64($0.count) >= $1 }) { return compare(topic, then: then) }
        let request = FetchRequest.of(
            topic, contents.map { Int64($0.count) }, maximumBytes: 1 << 20, maxWaitMs: 0)
        call(request, to: leader, as: FetchResponse.self) { [unowned self] response in
            let isGood = response?.errorCode == KafkaErrorCode.none
            guard let response, isGood, response.partitions.allSatisfy({ $0.errorCode == .none }) else {
                self.forgetLeader()
                return self.retryLater { [unowned self] in self.audit(topic, then: then) }
            }
            let before = self.contents.map(\.count)
            do {
                for partition in response.partitions {
                    let number = Int(partition.index)
                    let values = try FetchedValues.decode(partition, from: Int64(self.contents[number].count))
                    self.contents[number] += values.map(\.value)
                }
            } catch let error as RecordError {
                return self.simulation.fail("I16: audit of \(topic.name): \(error)")
            } catch {
                return self.simulation.fail("audit of \(topic.name): \(error)")
            }
            // A fetch has no records while their remote segment is being downloaded.
            if self.simulation.plan.hasRemoteSegments, self.contents.map(\.count) == before {
                return self.simulation.after(20_000) { [unowned self] in self.read(topic, then: then) }
            }
            self.read(topic, then: then)
        }
    }

    private func compare(_ topic: WorkloadTopic, then: @escaping () -> Void) {
        let isBehind = contents.enumerated().contains { number, log in
            simulation.history.end(of: .init(topic: topic.number, partition: number)) > log.count
        }
        // Unacknowledged records, such as those sent with `acks=0`, may have been appended during the audit.
        if isBehind, attempts < 20 {
            attempts += 1
            return retryLater { [unowned self] in self.findEnds(topic, then: then) }
        }
        for (number, log) in contents.enumerated() {
            let target = History.Partition(topic: topic.number, partition: number)
            if let wrong = simulation.history.audit(target, log) { return simulation.fail(wrong) }
        }
        isBusy = false
        then()
    }

    // MARK: Deleting

    private func delete(_ topic: WorkloadTopic) {
        isBusy = true
        simulation.workload.advance(topic.number, to: .deleting)
        simulation.topicHistory.request(for: .deleted, of: topic.number)
        let request = DeleteTopicsRequest(topics: [.init(name: topic.name)], timeoutMs: timeoutMs)
        call(request, to: anyMachine, extraTime: 1_000_000, as: DeleteTopicsResponse.self) { [unowned self] response in
            switch response?.responses.first?.errorCode {
            case .some(.none), .some(.unknownTopicOrPartition):
                self.simulation.topicHistory.confirm(.deleted, of: topic.number)
                self.simulation.workload.advance(topic.number, to: .deleted)
                self.isBusy = false
            case nil: self.retryLater { [unowned self] in self.delete(topic) }
            case .some(let code) where code.isRetriable: self.retryLater { [unowned self] in self.delete(topic) }
            case .some(let code): self.simulation.fail("topic \(topic.name) cannot be deleted: \(code.name)")
            }
        }
    }

    // MARK: Final audit

    func beginFinalAudit() {
        isEnding = true
        auditNext()
    }

    private func auditNext() {
        guard !isBusy else { return retryLater { [unowned self] in self.auditNext() } }
        let topics = simulation.workload.topics
        guard let next = topics.first(where: { [.open, .closing].contains($0.phase) && !audited.contains($0.number) })
        else { return compareTopics() }
        audited.append(next.number)
        audit(next) { [unowned self] in self.auditNext() }
    }

    private var audited: [Int] = []

    /// Checks that exactly those topics exist that were created and not deleted.
    private func compareTopics() {
        findLeader { [unowned self] in
            guard let leader = self.leader else { return self.retryLater { [unowned self] in self.compareTopics() } }
            let topics = self.simulation.workload.topics
            let before = topics.map { self.simulation.topicHistory.stage(of: $0.number) }
            self.call(MetadataRequest(topics: nil), to: leader, as: MetadataResponse.self) { [unowned self] response in
                guard let response, Int(response.controllerId) == leader + 1 else {
                    self.forgetLeader()
                    return self.retryLater { [unowned self] in self.compareTopics() }
                }
                let names = Set(response.topics.compactMap(\.name))
                for (topic, stage) in zip(topics, before) {
                    let exists = names.contains(topic.name)
                    let wrong = self.simulation.topicHistory.checkResponse(topic.number, exists: exists, before: stage)
                    if let wrong { self.simulation.fail(wrong) }
                }
                self.isAudited = true
            }
        }
    }
}
