import HoldfastBytes
import HoldfastKafkaWire

/// Checks the error codes of a response against those that Java's clients expect there. At any other code they fail
/// with "Unexpected error", even if a retry would succeed.
package enum KafkaErrorCheck {
    /// Codes after which a client looks for the coordinator, or waits for it.
    private static let moved: Set<KafkaErrorCode> = [.notCoordinator, .coordinatorNotAvailable]
    /// Codes of a wrong request or a reached limit. They are meant to end the call, and Java shows their standard text.
    private static let fatal: Set<KafkaErrorCode> = [
        .invalidRequest, .invalidGroupId, .policyViolation, .unsupportedVersion, .unknownServerError,
    ]
    private static let ofMembers = moved.union(fatal).union([
        .groupAuthorizationFailed, .unknownMemberId, .fencedInstanceId, .illegalGeneration, .rebalanceInProgress,
    ])
    private static let ofPartitions: Set<KafkaErrorCode> = [
        .notLeaderOrFollower, .unknownTopicOrPartition, .unknownTopicId, .topicAuthorizationFailed, .kafkaStorageError,
        .fencedLeaderEpoch, .unknownLeaderEpoch, .corruptMessage, .unknownServerError,
    ]
    private static let ofTransactions = fatal.union([
        .transactionalIdAuthorizationFailed, .invalidProducerEpoch, .producerFenced, .invalidTxnState,
        .invalidProducerIdMapping,
    ])

    private static let ofShareSessions = ofPartitions.union([
        .groupAuthorizationFailed, .groupIdNotFound, .invalidRequest, .invalidRecordState, .shareSessionNotFound,
        .invalidShareSessionEpoch, .shareSessionLimitReached,
    ])
    private static let ofHeartbeats = moved.union(fatal).union([
        .coordinatorLoadInProgress, .groupAuthorizationFailed, .topicAuthorizationFailed, .groupIdNotFound,
        .groupMaxSizeReached, .unknownMemberId, .fencedMemberEpoch,
    ])
    private static let ofCommits: Set<KafkaErrorCode> = [
        .topicAuthorizationFailed, .offsetMetadataTooLarge, .invalidCommitOffsetSize,
    ]

    /// Permitted codes of each request of producers and consumers, and whether all retriable codes are permitted, too.
    /// The admin client takes any code: it retries, or passes the error to the application.
    private static let table: [ApiKey: (codes: Set<KafkaErrorCode>, takesRetriable: Bool)] = [
        // POLICY_VIOLATION is meant to end the poll: a retry would name too many partitions again.
        .fetch: (
            ofPartitions.union([
                .offsetOutOfRange, .fetchSessionIdNotFound, .invalidFetchSessionEpoch, .policyViolation,
            ]),
            false
        ),
        .produce: (
            ofTransactions.union([
                .topicAuthorizationFailed, .clusterAuthorizationFailed, .invalidTopicException, .invalidRequiredAcks,
                .messageTooLarge, .invalidRecord, .invalidTimestamp, .unsupportedForMessageFormat,
                .unsupportedCompressionType, .outOfOrderSequenceNumber, .duplicateSequenceNumber, .unknownProducerId,
            ]), true
        ),
        .metadata: (fatal.union([.topicAuthorizationFailed, .invalidTopicException, .invalidPartitions]), true),
        .listOffsets: (fatal.union(ofPartitions), true),
        .offsetForLeaderEpoch: (fatal.union(ofPartitions), true),
        .findCoordinator: (fatal.union([.groupAuthorizationFailed, .transactionalIdAuthorizationFailed]), true),
        .shareFetch: (ofShareSessions, false),
        .shareAcknowledge: (fatal.union(ofShareSessions), true),
        .shareGroupHeartbeat: (ofHeartbeats, false),
        .consumerGroupHeartbeat: (
            ofHeartbeats.union([
                .unsupportedAssignor, .invalidRegularExpression, .fencedInstanceId, .unreleasedInstanceId,
            ]), false
        ),
        .leaveGroup: (ofMembers, true),
        .heartbeat: (ofMembers, false),
        .syncGroup: (ofMembers.union([.inconsistentGroupProtocol]), false),
        .joinGroup: (
            ofMembers.union([
                .coordinatorLoadInProgress, .inconsistentGroupProtocol, .invalidSessionTimeout, .memberIdRequired,
                .groupMaxSizeReached, .unreleasedInstanceId,
            ]), false
        ),
        .offsetCommit: (
            ofMembers.union(ofCommits).union([
                .coordinatorLoadInProgress, .requestTimedOut, .staleMemberEpoch, .groupIdNotFound,
                .unknownTopicOrPartition, .unknownTopicId,
            ]), false
        ),
        .offsetFetch: (
            fatal.union([.groupAuthorizationFailed, .topicAuthorizationFailed, .unknownMemberId, .staleMemberEpoch]),
            true
        ),
        .initProducerId: (ofTransactions.union([.clusterAuthorizationFailed, .invalidTransactionTimeout]), true),
        .addPartitionsToTxn: (ofTransactions.union([.topicAuthorizationFailed, .operationNotAttempted]), true),
        .addOffsetsToTxn: (ofTransactions.union([.groupAuthorizationFailed]), true),
        .endTxn: (ofTransactions, true),
        .txnOffsetCommit: (ofTransactions.union(ofMembers).union(ofCommits).subtracting([.rebalanceInProgress]), true),
    ]

    /// Errors that a correct transactional producer may get when its transaction has timed out or is fenced. Kafka
    /// Streams survives all of them, and in transaction version 2, spring-kafka skips no records after them. A commit
    /// is that of a producer with offsets.
    package static func survivableCodes(of request: ApiKey, usesVersion2: Bool) -> Set<KafkaErrorCode> {
        switch (request, usesVersion2) {
        case (.produce, _): [.invalidProducerEpoch, .invalidProducerIdMapping]
        case (.txnOffsetCommit, true): [.illegalGeneration]
        case (.txnOffsetCommit, false): [.illegalGeneration, .invalidProducerEpoch, .invalidProducerIdMapping]
        case (.endTxn, true): [.invalidProducerIdMapping]
        case (.endTxn, false), (.addPartitionsToTxn, false), (.addOffsetsToTxn, false):
            [.producerFenced, .invalidProducerIdMapping]
        case (.initProducerId, _): [.producerFenced]
        default: []
        }
    }

    /// The first error code in `response` that its request must not return; nil if there is none.
    package static func forbiddenCode<Response: KafkaResponseBody>(
        in response: Response, version: Int16
    ) -> KafkaErrorCode? {
        guard let row = table[Response.apiKey] else { return nil }
        var collector = ErrorCollector(version: version)
        var response = response
        response.fields(&collector)
        return collector.codes.first { !row.codes.contains($0) && !(row.takesRetriable && $0.isRetriable) }
    }
}

/// Visits a message, and collects its error codes.
private struct ErrorCollector: KafkaCoder {
    var version: Int16
    var isFlexible = false
    private(set) var codes: [KafkaErrorCode] = []

    mutating func field<Value: KafkaField>(_ value: inout Value, isThere: Bool) {
        guard isThere else { return }
        guard Value.self == KafkaErrorCode.self, let code = value as? KafkaErrorCode else {
            return value.code(with: &self)
        }
        if code.isError { codes.append(code) }
    }

    mutating func array<Element: KafkaElement>(_ elements: inout [Element]?, nullable: Bool) {
        for var element in elements ?? [] { element.code(with: &self) }
    }

    mutating func topics<Partition: KafkaStructure>(
        _ topics: inout [KafkaTopicRange], _ partitions: inout [Partition], byID: Bool
    ) {
        for var partition in partitions { partition.fields(&self) }
    }

    mutating func integer(_ value: inout some FixedWidthInteger) {}
    mutating func string(_ value: inout ByteString?, nullable: Bool) {}
    mutating func bytes(_ value: inout ByteSlice?, nullable: Bool) {}
    mutating func presence(_ isPresent: inout Bool) {}
    mutating func tagged(_ tag: UInt64, _ value: inout some KafkaField, isSet: Bool) -> Bool { isSet }
    mutating func endStructure() {}
    mutating func name(_ name: inout ByteSlice) {}
    mutating func records(_ records: inout FetchResponse.Records) {}
}
