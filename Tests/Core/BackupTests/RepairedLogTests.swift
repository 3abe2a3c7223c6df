import HoldfastBroker
import HoldfastBytes
import HoldfastLogStore
import HoldfastPorts
import HoldfastQueues
import HoldfastRaft
import HoldfastRecords
import HoldfastSimulatedIO
import HoldfastTestCluster
import HoldfastTestSupport
import Testing

@testable import HoldfastBackup
@testable import HoldfastNode
@testable import HoldfastReplication
@testable import HoldfastTestRigs

/// A node without peers has damage, and becomes a new cluster.
@Suite struct RepairedLogTests {
    /// Place of the damaged byte in an entry with one record.
    enum Place: CaseIterable {
        case header, table, batchLength, value

        func offset(in location: EntryLocation) -> Int {
            let payload = Int(location.payloadOffset)
            return switch self {
            case .header: payload - 70
            case .table: payload + 13
            case .batchLength: payload + 61 + 11
            case .value: payload + location.payloadLength - 5
            }
        }
    }

    private let cluster: SimulatedCluster
    private let writer: Writer
    private let replica: Replica
    private let values = (0..<40).map { "\($0) " + String(repeating: "x", count: 1_000) }
    /// Log index of each value.
    private var indexes: [UInt64] = []
    private let key = PartitionKey(topic: 0, partition: 0)

    /// A snapshot covers the first 25 values. It has fences for most of them, and rows for the others.
    init() throws {
        var settings = NodeSettings()
        settings.log.segmentBytes = 16 * 1024
        cluster = try SimulatedCluster(count: 1, seed: 1, settings: settings)
        writer = try Writer(cluster)
        replica = try #require(cluster.member(1).node?.replica)
        for (number, value) in values.enumerated() {
            if number == 25 { replica.snapshots.take() }
            try writer.produce(value)
            indexes.append(replica.log.lastIndex)
            cluster.run(milliseconds: 20)
        }
    }

    private func flip(_ place: Place, of index: UInt64) throws {
        let (path, location) = try cluster.member(1).place(of: index)
        cluster.member(1).disk.flip(path, byte: place.offset(in: location), mask: 1)
    }

    private func propose(_ command: Command) -> UInt64 {
        _ = replica.leader?.propose(command, waiter: writer, ticket: 0)
        cluster.settle()
        return replica.log.lastIndex
    }

    /// Makes the node a new cluster. Returns the report.
    private func recover() throws -> LogDamage {
        replica.saveFlushedMark()
        cluster.settle()
        let image = try cluster.survivor().image
        try cluster.restore(image)
        try cluster.start(cluster.member(1))
        try #require(cluster.run(until: { cluster.leader != nil }))
        return image.damage
    }

    private func read() throws -> [String] { try writer.readAll(at: cluster.member(1), cluster) }

    @Test(arguments: Place.allCases, [0, 7, 24, 25, 33])
    func onlyTheDamagedRecordIsLost(_ place: Place, _ lost: Int) throws {
        try flip(place, of: indexes[lost])
        let damage = try recover()
        #expect(damage.isHarmless == (place == .header))
        #expect(damage.losses == (place == .header ? [] : ["lost: offset \(lost) of topic t, partition 0"]))
        #expect(damage.unknown.isEmpty == (lost < 25 || place == .header || place == .value))
        try writer.produce(["new"])
        #expect(try read() == values.filter { place == .header || $0 != values[lost] } + ["new"])
        #expect(writer.endOffset(at: cluster.member(1)) == 41)
    }

    @Test(arguments: [Place.value, .table], [true, false])
    func aLostRecordIsNoOriginal(_ place: Place, isInSnapshot: Bool) throws {
        let change = ConfigChange(name: DedupSettings.windowName, value: "60000")
        let index = propose(.topics(.configure(topic: 0, changes: [change], replacesAll: false)))
        func send() throws {
            for id in ["lost", "kept"] {
                _ = try cluster.leader?.node?.replica.leader?.admit(ids: [id], to: 0)
                cluster.settle()
            }
        }
        try send()
        if isInSnapshot { replica.snapshots.take() }
        try flip(place, of: index + 1)
        _ = try recover()
        try send()
        #expect(try read() == values + ["kept", "lost"])
    }

    @Test(arguments: [(Place.value, 3), (.table, 3), (.table, 24), (.value, 27)])
    func damageInDeletedRecordsIsHarmless(_ place: Place, _ lost: Int) throws {
        _ = propose(.records(.delete(key, before: 30)))
        try flip(place, of: indexes[lost])
        let damage = try recover()
        #expect(damage.isHarmless && !damage.isEmpty)
        #expect(try read() == Array(values[30...]))
    }

    @Test(arguments: [2, 3], [0, 1, 2, 3]) func aLostBlockCostsOnlyItsRecords(block: Int, segment: Int) throws {
        let path = try cluster.member(1).place(of: indexes[segment * 8]).path
        cluster.member(1).disk.damage(path) { bytes in for place in 0..<4096 { bytes[block * 4096 + place] = 0 } }
        let damage = try recover()
        let kept = Set(try read())
        let lost = values.indices.filter { !kept.contains(values[$0]) }
        try #require((3...5).contains(lost.count))
        #expect(damage.losses == ["lost: offsets \(lost[0]) to \(lost[0] + lost.count - 1) of topic t, partition 0"])
    }

    /// `copytruncate` empties a file. If the node then appends to it, zeros take the place of the earlier entries.
    @Test(arguments: [10, 30, 38], [false, true])
    func aSegmentWithoutAHeaderCostsOnlyItsLostEntries(last: Int, isEmpty: Bool) throws {
        let member = cluster.member(1)
        let (path, location) = try member.place(of: indexes[last])
        let kept = try values.indices.filter { try member.place(of: indexes[$0]).path != path || !isEmpty && $0 > last }
        replica.saveFlushedMark()
        cluster.settle()
        cluster.crash(member, losesPower: false)
        let end = Int(location.payloadOffset) + location.payloadLength
        member.disk.damage(path) { $0 = isEmpty ? [] : [UInt8](repeating: 0, count: end) + $0[end...] }
        // A dry run must not let the node start with a guessed header.
        _ = try SurvivingNode(member.disk, settings: cluster.settings.log, entropy: SeededEntropy(seed: 4))
        let error = #expect(throws: NodeError.self) { try cluster.start(member) }
        #expect(error?.description.contains("'holdfast recover' with --give-up-damaged") == true)
        let image = try cluster.survivor().image
        #expect(!image.damage.isHarmless)
        try cluster.restore(image)
        try cluster.start(member)
        try #require(cluster.run(until: { cluster.leader != nil }))
        try writer.produce(["new"])
        #expect(try read() == kept.map { values[$0] } + ["new"])
    }

    @Test func theOtherBatchesOfAnEntryStay() throws {
        for value in ["first", "second", "third"] { _ = replica.leader?.admit(.batch([value], timestamp: 1), to: key) }
        cluster.settle()
        let (path, location) = try cluster.member(1).place(of: replica.log.lastIndex)
        let byte = Int(location.payloadOffset) + location.payloadLength - 80
        cluster.member(1).disk.flip(path, byte: byte, mask: 1)
        #expect(try recover().lines.dropFirst() == ["lost: offset 41 of topic t, partition 0"])
        #expect(try read() == values + ["first", "third"])
    }

    @Test func anIdempotentProducerKeepsItsLaterBatches() throws {
        var entries: [UInt64] = []
        for sequence in Int32(0)..<3 {
            var builder = RecordBatchBuilder(producerId: 0, producerEpoch: 0, baseSequence: sequence)
            builder.append(key: nil, value: ByteSlice(utf8: "\(sequence)"), timestamp: 1)
            _ = replica.leader?.admit(builder.finish(), to: key)
            cluster.settle()
            entries.append(replica.log.lastIndex)
        }
        try flip(.table, of: entries[1])
        _ = try recover()
        #expect(try read() == values + ["0", "2"])
    }

    @Test func aTopicWhoseCreationIsLostKeepsItsRecordsApart() throws {
        let nameless = try Writer(cluster, topic: "nameless")
        let creation = replica.log.lastIndex
        let later = try Writer(cluster, topic: "later")
        try nameless.produce(["of nameless"])
        try later.produce(["of later"])
        try flip(.table, of: creation)
        #expect(try recover().losses.first?.hasSuffix("it is now recovered-\(creation)-1") == true)
        let broker = try #require(cluster.leader?.node?.replica.broker)
        #expect((0..<3).map { broker.topic(number: $0)?.name } == ["t", "recovered-\(creation)-1", "later"])
        #expect(
            try [nameless, later].map { try $0.readAll(at: cluster.member(1), cluster) }
                == [["of nameless"], ["of later"]])
    }

    @Test func recordsAreNotGivenToATopicByGuessing() throws {
        let deletion = propose(.topics(.delete(0)))
        _ = try Writer(cluster, topic: "other")
        try writer.createTopic()
        try writer.produce(["of the new t"])
        let (path, location) = try cluster.member(1).place(of: deletion)
        cluster.member(1).disk.flip(path, byte: Int(location.payloadOffset) + 2, mask: 1)
        let error = #expect(throws: BackupError.self) { try recover() }
        #expect(error?.description.contains("entry \(deletion) is too damaged") == true)
        // The operator follows the advice of each error.
        var advice = error?.description ?? ""
        var image: ClusterImage?
        for _ in 0..<4 where image == nil {
            let list = try #require(advice.split(separator: " ").last)
            let request = SkipRequest(list.split(separator: ",").compactMap { Position(text: $0) })
            do {
                image = try SurvivingNode(
                    cluster.member(1).disk.duplicate(seed: 1), settings: cluster.settings.log,
                    entropy: SeededEntropy(seed: 4), skipping: request
                ).image
            } catch let error as BackupError {
                advice = error.description
            }
        }
        #expect(image?.state.partition(key)?.endOffset == 40)
    }

    /// Deletes the segments that only the applied state has freed. A node never does that, so this forges the snapshot.
    private func deleteSegmentsEarly() throws {
        let (disk, old) = (cluster.member(1).disk, try #require(replica.log.newestSnapshot))
        let load = replica.log.snapshotLoadJob(old)
        try load.work(disk)
        let state = try #require(load.result)
        let write = replica.log.snapshotWriteJob(
            index: old.index, lowestLiveIndex: replica.broker.lowestLiveIndex, membership: old.membership
        ) { [state] }
        try write.work(disk)
        replica.storage.submit(replica.log.onSnapshotWritten(try #require(write.result)))
        replica.snapshots.deleteObsoleteSegments()
    }

    /// The node has deleted the files of the records. Without the lost entry, the partition would still have them.
    @Test func recordsWhoseDeletionIsLostStayDeletedIfTheirFilesAreGone() throws {
        let deletion = propose(.records(.delete(key, before: 20)))
        try deleteSegmentsEarly()
        try writer.produce(["new"])
        try #require(replica.log.firstIndex > indexes[0])
        let (path, location) = try cluster.member(1).place(of: deletion)
        cluster.member(1).disk.flip(path, byte: Int(location.payloadOffset) + 2, mask: 1)
        let gone = indexes.count { $0 < replica.log.firstIndex }
        #expect(try recover().losses == ["lost: offsets 0 to \(gone - 1) of topic t, partition 0"])
        #expect(try read() == values[gone...] + ["new"])
    }

    @Test func intactRemoteSegmentsBeforeLostRecordsAreCounted() throws {
        _ = propose(.backups(.timeline(.begin(TimelineID(5), token: 1, first: replica.log.lastIndex, reason: nil))))
        let enabling = ConfigChange(name: "remote.storage.enable", value: "true")
        _ = propose(.topics(.configure(topic: 0, changes: [enabling], replacesAll: false)))
        var builder = RemoteSegmentBuilder(key, from: 0)
        try builder.add([.batch([values[0]], timestamp: 1)])
        let id = RemoteSegmentID(
            timeline: TimelineID(5), writer: try #require(replica.broker.backups.timeline).writer, counter: 1)
        let segment = try #require(builder.finish(as: id, storedIndex: indexes[0])).segment
        _ = propose(.records(.addRemoteSegment(key, segment, generation: 0)))
        try #require(replica.broker.remoteUsage.remoteSegments == 1)
        let deletion = propose(.records(.delete(key, before: 20)))
        try deleteSegmentsEarly()
        try writer.produce(["new"])
        try #require(replica.log.firstIndex > indexes[1])
        let (path, location) = try cluster.member(1).place(of: deletion)
        cluster.member(1).disk.flip(path, byte: Int(location.payloadOffset) + 2, mask: 1)
        #expect(try recover().droppedRemoteSegments == 1)
    }

    /// Moves the first 25 values to three remote segments, and deletes their files. Returns the entries with the
    /// timeline's beginning, the topic's setting, the writer and the segments.
    private func writeRemoteSegments(to bucket: SimulatedBucket) throws -> [UInt64] {
        let enabling = ConfigChange(name: "remote.storage.enable", value: "true")
        var entries = [
            propose(.backups(.timeline(.begin(TimelineID(5), token: 1, first: replica.log.lastIndex, reason: nil)))),
            propose(.topics(.configure(topic: 0, changes: [enabling], replacesAll: false))),
            propose(.backups(.timeline(.addWriter(token: 2)))),
        ]
        let uploader = try #require(replica.broker.backups.timeline).writer
        for (counter, offsets) in [0..<5, 5..<10, 10..<25].enumerated() {
            var builder = RemoteSegmentBuilder(key, from: Int64(offsets.lowerBound))
            for offset in offsets {
                let batch = ByteSlice.batch([values[offset]], timestamp: 1)
                RecordBatch.assign(baseOffset: Int64(offset), in: batch)
                try builder.add([batch])
            }
            let id = RemoteSegmentID(timeline: TimelineID(5), writer: uploader, counter: UInt64(counter + 1))
            let built = try #require(builder.finish(as: id, storedIndex: indexes[offsets.upperBound - 1]))
            bucket.write(id.name, .joined(built.pieces))
            entries.append(propose(.records(.addRemoteSegment(key, built.segment, generation: 0))))
        }
        try deleteSegmentsEarly()
        try writer.produce(["new"])
        try #require(replica.broker.remoteUsage.remoteSegments == 3 && replica.log.firstIndex > indexes[10])
        return entries
    }

    private func image(losing entry: UInt64, bucket: SimulatedBucket?) throws -> ClusterImage {
        let (path, location) = try cluster.member(1).place(of: entry)
        cluster.member(1).disk.flip(path, byte: Int(location.payloadOffset) + 2, mask: 1)
        replica.saveFlushedMark()
        cluster.settle()
        return try SurvivingNode(
            cluster.member(1).disk.duplicate(seed: 1), settings: cluster.settings.log, entropy: SeededEntropy(seed: 4),
            bucket: bucket.map(BlockingBucket.init)
        ).image
    }

    /// Only the remote segment of a lost `addRemoteSegment` needs the bucket.
    @Test(arguments: 0..<6) func aLostEntryCostsNoRemoteSegment(lost: Int) throws {
        let bucket = SimulatedBucket(seed: 1, clock: cluster.clock)
        let image = try image(losing: writeRemoteSegments(to: bucket)[lost], bucket: lost < 3 ? nil : bucket)
        #expect(!image.damage.unknown.isEmpty && image.damage.losses == [] && !image.damage.needsBucket)
        let segments = Array(image.state.remoteSegmentsByPartition.joined())
        #expect(segments.map(\.endOffset) == [5, 10, 25] && image.state.partition(key)?.logStartOffset == 0)
        for segment in segments {
            _ = try RemoteSegmentIndex(
                decoding: try #require(bucket.contents(segment.id.name)).dropFirst(segment.byteCount), of: segment)
        }
    }

    @Test(arguments: [false, true]) func theRemoteSegmentsAfterARemoteSegmentThatIsNotFoundStay(hasBucket: Bool) throws
    {
        let bucket = SimulatedBucket(seed: 1, clock: cluster.clock)
        let entries = try writeRemoteSegments(to: bucket)
        let name = bucket.names[1]
        var bytes = try #require(bucket.contents(name)).array
        bytes[100] ^= 1
        bucket.write(name, ByteSlice(bytes))
        let image = try image(losing: entries[4], bucket: hasBucket ? bucket : nil)
        #expect(image.damage.losses == ["lost: offsets 0 to 9 of topic t, partition 0"])
        #expect(image.damage.droppedRemoteSegments == 1 && image.damage.needsBucket == !hasBucket)
        #expect(image.state.remoteSegmentsByPartition.joined().map(\.baseOffset) == [10])
    }
}

/// Damage in a queue, whose batches may be acknowledged or moved.
@Suite struct RepairedQueueTests {
    private let rig: QueueRig

    init() throws {
        rig = try QueueRig(count: 1) { $0.rewriteCheckInterval = .milliseconds(100) }
        try rig.declare("jobs")
        for body in ["held", "acked", "ready", "last"] { try rig.publish(["body " + body], to: "jobs") }
        _ = try rig.get("jobs")
        try rig.settle([try rig.get("jobs")], .ack)
    }

    /// Damages the byte `offset` bytes after the newest copy of `text` in the log, and makes a new cluster.
    private func recover(damaging text: String, offset: Int = 0) throws -> LogDamage {
        try rig.replica.saveFlushedMark()
        rig.cluster.settle()
        let disk = rig.cluster.member(1).disk
        let places = try disk.list("group-0").map { "group-0/" + $0.name }.compactMap { path in
            path.hasSuffix(".log") ? disk.contents(path)?.firstRange(of: text.utf8).map { (path, $0.lowerBound) } : nil
        }
        let (path, place) = try #require(places.last)
        disk.flip(path, byte: place + offset, mask: 1)
        let image = try rig.cluster.survivor().image
        try rig.cluster.restore(image)
        try rig.cluster.start(rig.cluster.member(1))
        rig.cluster.run(milliseconds: 3_000)
        return image.damage
    }

    /// Fills segments with messages that leave again, until the batches of "jobs" are moved and a snapshot has that.
    /// `newer` messages are not moved.
    private func move(after newer: [String] = []) throws {
        try rig.declare("other")
        for _ in 0..<4 { try rig.publish([String(repeating: "x", count: 40_000)], to: "other") }
        try rig.publish(newer, to: "jobs")
        _ = try rig.drain("other")
        let replica = try rig.replica
        try #require(rig.cluster.run(until: { replica.broker.partition(PartitionKey(queue: 0))?.generation != 0 }))
        rig.cluster.run(milliseconds: 1_000)
        replica.snapshots.take()
    }

    @Test func anAcknowledgedMessageIsNoLoss() throws {
        #expect(try recover(damaging: "body acked").isHarmless)
        #expect(try rig.drain("jobs") == ["body held", "body ready", "body last"])
    }

    @Test(arguments: [false, true]) func consumersSkipALostMessage(isMoved: Bool) throws {
        if isMoved { try move() }
        #expect(try recover(damaging: "body ready").losses == ["lost: offset 2 of queue jobs"])
        #expect(try rig.drain("jobs") == ["body held", "body last"])
    }

    @Test(arguments: [false, true]) func aDamagedSharedBatchIsLostInEachOfItsQueues(isMoved: Bool) throws {
        try rig.declare("copy")
        for queue in ["jobs", "copy"] as [ByteString] { try rig.bind(queue, to: "amq.fanout") }
        let (first, second) = ("first" + String(repeating: "-", count: 500), String(repeating: "=", count: 500))
        for (body, exchange) in [(first, "amq.fanout"), ("own", ""), (second, "amq.fanout")] as [(String, ByteString)] {
            #expect(try rig.manager.publish(try rig.route(body, to: "copy", by: exchange)))
        }
        rig.cluster.settle()
        if isMoved { try move() }
        let losses = try recover(damaging: "first-").losses
        #expect(losses == ["lost: offset 4 of queue jobs", "lost: offset 0 of queue copy"])
        #expect(try rig.drain("jobs") == ["body held", "body ready", "body last", second])
        #expect(try rig.drain("copy") == ["own", second])
    }

    /// The damaged byte is in the header of a batch, so the whole entry is lost.
    @Test func aLostMoveOfAllRecordsIsGivenUp() throws {
        try move()
        #expect(try recover(damaging: "body ready", offset: -56).losses == ["lost: offsets 0, 2 to 3 of queue jobs"])
        try rig.publish(["new"], to: "jobs")
        #expect(try rig.drain("jobs") == ["new"])
    }

    @Test func aLostMoveBehindNewerRecordsIsGivenUp() throws {
        try move(after: ["stays"])
        #expect(try recover(damaging: "body ready", offset: -56).losses == ["lost: offsets 0, 2 to 3 of queue jobs"])
        try rig.publish(["new"], to: "jobs")
        #expect(try rig.drain("jobs") == ["stays", "new"])
    }
}
