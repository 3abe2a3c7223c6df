import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastRaft

@testable import HoldfastNode
@testable import HoldfastReplication

extension PeerFrame {
    private static func sampleReport(_ members: Membership, _ position: Position) -> PeerReport {
        var bootEpochs = BootEpochs()
        bootEpochs.add(tag: 1)
        bootEpochs.remember(bootEpochs, of: 8)
        var report = LogReport(term: 3, membership: members, last: position)
        report.generation = Generation(number: 1, term: 2, base: position, members: [1, 2])
        report.trust = .lostTail(upTo: 2)
        report.formerVoters = [1, 2]
        report.acknowledged = LogReport.Acknowledged(matched: position, lossCount: 1)
        return PeerReport(
            log: report, directory: 7, bootEpochs: bootEpochs, receiversDirectory: 8, committedChain: 9,
            committedConfiguration: 2)
    }

    /// At least one frame of each kind.
    static var samples: [PeerFrame] {
        let position = Position(index: 5, term: 2)
        let members = Membership(voters: [1, 2, 3], learners: [4])
        let command = LogEntry.make(
            after: 0, index: 6, term: 2, kind: .command, timestamp: 9, payload: [ByteSlice([1, 2, 3])])
        let configuration = GroupConfiguration(
            membership: members, records: [MemberRecord(id: 2, incarnation: 5)], level: .first)
        let change = LogEntry.make(
            after: command.chain, index: 7, term: 3, kind: .configuration, timestamp: 9,
            payload: [configuration.encoded()])
        let append = AppendRequest(
            term: 3, previous: position, last: 7,
            runs: [TermRun(term: 2, first: 6), TermRun(term: 3, first: 7)], commit: 4)
        let base = LogPoint(index: 9, term: 3, chain: change.chain)
        return [
            .space(
                SpaceReport(
                    space: DiskSpace(free: 1 << 30, total: 1 << 40), bytesForBucket: 1 << 20, isLow: true,
                    firstIndex: 7, snapshotIndex: 9
                )),
            .raft(.preVoteRequest(VoteRequest(term: 3, last: position, isTransfer: false)), entries: []),
            .raft(.voteReply(VoteReply(term: 3, isGranted: true)), entries: []),
            .raft(.append(append), entries: [command, change]),
            .raft(.appendReply(AppendReply(term: 3, outcome: .flushed(7))), entries: []),
            .raft(
                .appendReply(
                    AppendReply(
                        term: 3, outcome: .mismatch(rejected: 7, hint: position, lastIndex: 6))), entries: []),
            .raft(.heartbeat(Heartbeat(term: 3, commit: 4, round: 5, inSyncAfter: 6)), entries: []),
            .raft(.heartbeatReply(HeartbeatReply(term: 3, round: 5, roleChanges: 6, isImpaired: true)), entries: []),
            .snapshotOffer(SnapshotOffer(term: 3, position: position, membership: members), chain: 6),
            .raft(.snapshotReply(SnapshotReply(term: 3, installed: 5)), entries: []),
            .raft(.timeoutNow(TimeoutNow(term: 3)), entries: []),
            .hello(
                Hello(
                    incarnation: 7, isInitialVoter: true,
                    advertisement: Advertisement(
                        rack: "r",
                        listeners: [
                            ListenerAddress("kafka", Endpoint(host: "h", port: 9092))
                        ]), levels: .first...ClusterLevel(rawValue: 2))),
            .report(sampleReport(members, position)),
            .notMember(configuration: 8), .incarnationMismatch(configuration: 9),
            .forward(.admin, id: 2, request: ByteSlice([4])),
            .forward(.kafka, id: 1, request: ByteSlice([1, 2])), .forwardReply(id: 1, reply: ByteSlice([3])),
            .relay(position: .first, .open(stream: 1, term: 2, lane: "calls")),
            .relay(position: RelayPosition(rawValue: 7), .bytes(stream: 1, [ByteSlice([1, 2])])),
            .relay(position: .first, .credit(stream: 1, count: 2)),
            .relay(position: .first, .close(stream: 1, reason: "r")), .relay(position: .first, .arrived(count: 3)),
            .snapshotRead(snapshot: 5, offset: 0, length: 100),
            .snapshotPart(term: 3, source: position, offset: 0, total: 4, bytes: ByteSlice([1, 2, 3, 4])),
            .repairRead(first: 6, last: 7), .repairReply(first: 6, .entries([command, change])),
            .repairReply(first: 6, .damaged(first: 6, last: 6)),
            .repairReply(first: 6, .absent(base: .zero)),
            .repairReply(first: 6, .absent(base: base)),
            .raft(.preVoteReply(VoteReply(term: 3, isGranted: true, isRejoining: true)), entries: []),
            .raft(.voteRequest(VoteRequest(term: 3, last: position, isTransfer: true, ledLastTerm: true)), entries: []),
            .chain(index: 5, chain: 6), .level(ClusterLevel(rawValue: 2)),
            .stateSamples([StateSample(point: StateSample.Point(index: 5, format: 7), digest: 6)]),
            .clockRequest(sentAt: .zero + .seconds(8)), .clock(milliseconds: 9, requestedAt: .zero + .seconds(8)),
            .voters(VoterStatus(offline: [NodeID(3)], outOfSync: [NodeID(2), NodeID(3)], behind: [NodeID(3)])),
        ]
    }
}
