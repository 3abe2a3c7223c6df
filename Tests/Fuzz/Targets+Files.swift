import HoldfastBroker
import HoldfastBytes
import HoldfastPorts
import HoldfastRaft
import HoldfastSimulatedIO
import HoldfastTestSupport

@testable import HoldfastLogStore
@testable import HoldfastNode
@testable import HoldfastReplication

extension FuzzTarget {
    static let voteFile = FuzzTarget(
        "vote-file", "one of the two copies in the file with term and vote",
        seeds: {
            var state = LogState()
            state.term = 5
            state.vote = 2
            for index in 1...5 { state.recordTruncation(after: UInt64(index)) }
            return [LogState().encode(), state.encode()]
        },
        run: { input in
            guard let state = LogState.decode(input) else { return }
            require(LogState.decode(state.encode()) == state, "\(state) survives encoding")
        })

    static let identity = FuzzTarget(
        "identity", "the file with the identity of a data directory",
        seeds: {
            let members = Membership(voters: [1, 2, 3], learners: [9])
            return [NodeIdentity(cluster: ClusterID(high: 1, low: 2), node: NodeID(3), membership: members).encoded()]
        },
        run: { input in
            guard let identity = accepted({ try NodeIdentity(decoding: input) }) else { return }
            require(try NodeIdentity(decoding: identity.encoded()) == identity, "\(identity) survives encoding")
        })

    static let memberships = FuzzTarget(
        "memberships", "the configurations in a snapshot file",
        seeds: {
            let advertisement = Advertisement(
                rack: "r",
                listeners: [
                    ListenerAddress("kafka", Endpoint(host: "kafka", port: 65_535))
                ])
            let later = GroupConfiguration(
                membership: Membership(voters: [1, 2], learners: [3]),
                records: [
                    MemberRecord(id: 1, incarnation: 7, advertisement: advertisement),
                    MemberRecord(id: 3, peer: Endpoint(host: "::1", port: 1)),
                ])
            return [
                SnapshotCodec.encode([
                    .init(index: 0, configuration: GroupConfiguration(membership: Membership(voters: [1]))),
                    .init(index: 9, configuration: later),
                ])
            ]
        },
        run: { input in
            guard let log = accepted({ try SnapshotCodec.decodeConfigurations(input) }) else { return }
            let encoded = SnapshotCodec.encode(log.entries)
            require(
                try SnapshotCodec.decodeConfigurations(encoded) == log,
                "\(log.entries) survive encoding")
        })

    private static let segment = SegmentHeader(
        group: 0, first: 10, salt: 7, previousChainChecksum: 8, previous: .none, epoch: 0, previousFirst: 1)

    private static let segmentIndexes = [1, 3, 40].map {
        SegmentIndex(directory: "d", header: segment, count: $0, lastChainChecksum: 7)
    }

    static let segmentIndex = FuzzTarget(
        "segment-index", "the index file of a sealed segment",
        hasTexts: false,
        seeds: {
            let entry = LogEntry.make(
                after: 8, index: 10, term: 2, kind: .command, timestamp: 3, payload: [ByteSlice([1])])
            let header = EntryHeader(
                salt: 7, index: 10, term: 2, kind: .command, timestamp: 3, flushedMark: 9, chain: 7,
                payloadLength: 1, payloadChecksum: entry.payloadChecksum, previous: .none, epoch: 0, group: 0)
            let record = EntryRecord(header, at: SegmentHeader.regionSize)
            return segmentIndexes.map { ByteSlice.joined($0.encode(Array(repeating: record, count: $0.count))) }
        },
        run: { input in
            let disk = SimulatedDisk(seed: 1)
            try disk.write([input], to: ByteString(FileNames.segmentIndex(segment.first)), in: "d")
            for index in segmentIndexes {
                let page = try index.readPages([0..<1], disk)?.first
                guard let records = try index.readAll(disk) else { continue }
                require(page == Array(records.prefix(SegmentIndex.entriesPerPage)), "a page alone has equal records")
                try disk.replace(index.path, with: index.encode(records), directory: "d")
                require(try index.readAll(disk) == records, "records survive encoding")
            }
        })

    private static let indexed = StoredSegment(
        first: 1, last: 20, chain: 7, isSealed: true, hasOffsetIndex: true, hasSegmentIndex: true, path: "d/s",
        offsetIndexPath: "d/r", segmentIndex: segmentIndexes[0], positions: .resident([]))

    static let offsetIndex = FuzzTarget(
        "offset-index", "the index of a segment's batches, with lookups of a partition",
        hasTexts: false,
        seeds: {
            var rows = SegmentOffsetIndex(first: indexed.first, last: indexed.last, chain: indexed.chain)
            let empty = ByteSlice.joined(OffsetIndexFile.encode(rows))
            for (number, command) in commands.enumerated() {
                try rows.add(index: UInt64(number + 1), payload: command.encode(at: .highest))
            }
            return [empty, .joined(OffsetIndexFile.encode(rows))]
        },
        run: { input in
            let disk = SimulatedDisk(seed: 1)
            try disk.write([input], to: "r", in: indexed.directory)
            for partition in 0..<2 as Range<UInt32> {
                let key = PartitionKey(topic: 0, partition: partition)
                guard let slices = try OffsetIndexJobs.lookUp(on: disk, segment: indexed, partition: key) else {
                    continue
                }
                require(slices.memoryBytes <= 64 + 4 * input.count, "rows take no more than the file has")
                for offset in [0, 3, .max - 1] as [Int64] {
                    guard let rows = slices.offsetIndex(holding: offset) else { continue }
                    var ranges: [StoredRange] = []
                    rows.locate(from: offset, maximumBytes: 1 << 20, into: &ranges)
                    require(ranges.first.map { $0.baseOffset <= offset } == true, "a range holds \(offset)")
                    require(rows.range(reaching: .min, from: offset) != nil, "a range of any time is found")
                    _ = rows.maxTimestamp(from: offset)
                }
            }
        })

    static let snapshotFile = FuzzTarget(
        "snapshot-file", "a snapshot of the state, as written by this node or received from another",
        seeds: {
            try [[], [ByteSlice([1, 2, 3])], [ByteSlice([4]), ByteSlice([5, 6])]].map { state in
                let disk = SimulatedDisk(seed: 1)
                try disk.write([], to: "s", in: "d")
                let file = try disk.open("d/s", .readWrite)
                _ = try SnapshotFile.write(
                    disk, file, group: 0, point: LogPoint(index: 5, term: 2, chain: 3), firstNeededIndex: 4,
                    baseEpoch: 0,
                    membership: ByteSlice([9]), state: state)
                return ByteSlice(disk.contents("d/s") ?? [])
            }
        },
        run: { input in
            let disk = SimulatedDisk(seed: 1)
            try disk.write([input], to: "s", in: "d")
            let found = try SnapshotFile.read(disk, path: "d/s", group: 0, keepsState: true)
            guard case .intact(let metadata, let state) = found else { return }
            require(UInt64(state.count) == metadata.stateLength, "the whole state is kept")
        })
}

extension SimulatedDisk {
    /// Creates a file with these bytes, and its directory.
    func write(_ pieces: [ByteSlice], to name: ByteString, in directory: String) throws {
        try createDirectory(directory)
        let file = try open("\(directory)/\(name)", .createNew)
        try write(file, offset: 0, pieces)
        close(file)
    }
}
