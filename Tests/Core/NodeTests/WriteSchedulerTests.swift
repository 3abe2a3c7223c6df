import HoldfastBytes
import Testing

@testable import HoldfastNode
@testable import HoldfastReplication

/// A `WriteScheduler` in front of a log with a fixed bandwidth and delay. Times are in microseconds.
private final class ScheduledLog {
    final class Client {
        let flow = WriteFlow()
        var size: Int
        var maximumInFlight: Int
        /// Time between a commit and the client's next write.
        var pause = 0
        var mostInFlight = 0
        var (inFlight, committedBytes, longest, readySince) = (0, 0, 0, 0)

        init(size: Int, inFlight: Int = .max) { (self.size, maximumInFlight) = (size, inFlight) }
    }

    var bytesPerMicrosecond = 200
    var delay = 500
    var leaderLagBytes = 0
    private let clients: [Client]
    private var scheduler = WriteScheduler(NodeSettings(), term: 1)
    private var proposals = PendingProposals()
    private var entries = Deque<(client: Client?, bytes: Int, commit: Int)>()
    private var (now, diskFree, applied) = (0, 0, UInt64(0))

    init(_ clients: [Client]) { self.clients = clients }

    var windowBytes: Int { scheduler.windowBytes }
    private var time: Instant { Instant(sinceStart: .microseconds(now)) }
    private var log: WriteScheduler.Log {
        .init(
            appliedIndex: applied, openIndex: applied + UInt64(entries.count) + 1, uncommittedBytes: proposals.bytes,
            unflushedBytes: proposals.bytes + leaderLagBytes)
    }

    /// Lets the window adapt for `seconds`, and then measures one second.
    func measure(after seconds: Int = 1) {
        for _ in 0..<seconds * 2000 { turn() }
        for client in clients { (client.committedBytes, client.longest, client.mostInFlight) = (0, 0, 0) }
        for _ in 0..<2000 { turn() }
    }

    func sendCommand() { scheduler.onCommand(appliedIndex: applied, at: time) }

    func turn() {
        now += 500
        while let entry = entries.first, entry.commit <= now {
            entries.removeFirst()
            applied += 1
            if let proposal = proposals.take(through: applied) {
                scheduler.onApplied(proposal, isSynced: true, at: time)
            }
            proposals.onApplied(bytes: entry.bytes)
            guard let client = entry.client else { continue }
            client.inFlight -= 1
            client.committedBytes += entry.bytes
            (client.longest, client.readySince) = (max(client.longest, now - client.readySince), now + client.pause)
        }
        _ = scheduler.takeTurns(log)
        for client in clients {
            while client.inFlight < client.maximumInFlight, now >= client.readySince,
                scheduler.admit(client.size, of: client.flow, appliedIndex: applied, openIndex: log.openIndex, log)
            {
                client.inFlight += 1
                client.mostInFlight = max(client.mostInFlight, client.inFlight)
                append(client.size, of: client)
            }
        }
        if scheduler.endTurn(log, at: time) { append(0, of: nil) }
    }

    private func append(_ bytes: Int, of client: Client?) {
        diskFree = max(diskFree, now) + bytes / bytesPerMicrosecond
        proposals.add(log.openIndex, bytes: bytes, at: time)
        entries.append((client, bytes, diskFree + delay))
    }
}

@Suite struct WriteSchedulerTests {
    private typealias Client = ScheduledLog.Client
    private let small = Client(size: 1000, inFlight: 1)

    @Test(arguments: [1, 20]) func aSmallWriteWaitsOnlyForTheWindow(producers: Int) {
        let bulk = (0..<producers).map { _ in Client(size: 200_000) }
        ScheduledLog(bulk + [small]).measure()
        #expect(small.committedBytes > 0 && small.longest <= 8000)
        #expect(bulk.allSatisfy { $0.committedBytes > 180_000_000 / producers })
    }

    @Test func besideASmallClientTheLogHasOneLargeRequestAtATime() {
        let bulk = Client(size: 1_000_000)
        let log = ScheduledLog([bulk, small])
        log.bytesPerMicrosecond = 40
        log.measure()
        #expect(bulk.mostInFlight == 1 && bulk.committedBytes > 30_000_000)
    }

    @Test func betweenDistantNodesASmallWriteTakesAboutTwoCommits() {
        let bulk = Client(size: 64_000)
        let log = ScheduledLog([bulk, small])
        (log.bytesPerMicrosecond, log.delay) = (12, 30_000)
        log.measure(after: 4)
        #expect(small.longest <= 75_000 && bulk.committedBytes > 9_000_000)
    }

    @Test func theWindowOpensWhenSmallClientsHaveLeft() {
        let bulk = (0..<50).map { _ in Client(size: 16_000, inFlight: 20) }
        let log = ScheduledLog(bulk + [small])
        log.delay = 4_000
        log.measure()
        let shared = log.windowBytes
        small.maximumInFlight = 0
        log.measure(after: 0)
        #expect(log.windowBytes > 4 * shared)
    }

    @Test func aBulkProducersSmallFirstBatchDoesNotShortenItsWindow() {
        let bulk = Client(size: 1_000, inFlight: 1)
        let log = ScheduledLog([bulk])
        for _ in 0..<10 { log.turn() }
        (bulk.size, bulk.maximumInFlight) = (1_000_000, .max)
        for _ in 0..<40 { log.turn() }
        #expect(bulk.mostInFlight >= 2)
    }

    @Test func aClientThatWritesRarelyKeepsTheWindowShort() {
        let log = ScheduledLog([Client(size: 200_000), small])
        (log.delay, small.pause) = (2_000, 2_500_000)
        log.measure(after: 7)
        #expect(small.committedBytes > 0 && small.longest <= 8_000)
    }

    @Test func oneMessageOfMediumSizeAtATimeIsNoBulk() {
        let (bulk, medium) = (Client(size: 64_000), Client(size: 20_000, inFlight: 1))
        let log = ScheduledLog([bulk, medium])
        (log.bytesPerMicrosecond, log.delay) = (60, 5_000)
        log.measure(after: 3)
        #expect(medium.committedBytes > 0)
        #expect(medium.longest <= 30_000)
    }

    @Test func aCommandBeforeABurstDoesNotShortenItsWindow() {
        let bulk = Client(size: 1_000_000)
        let log = ScheduledLog([bulk])
        log.sendCommand()
        for _ in 0..<40 { log.turn() }
        #expect(bulk.mostInFlight >= 2)
    }

    @Test func aCommandShortensTheWindowForASecond() {
        let log = ScheduledLog([Client(size: 64_000)])
        log.delay = 4_000
        log.measure()
        let open = log.windowBytes
        log.sendCommand()
        log.turn()
        #expect(log.windowBytes < open / 4)
        log.measure()
        #expect(log.windowBytes > open / 2)
    }

    @Test func largeRequestsGetNoLargerShare() {
        let (large, medium) = (Client(size: 1_000_000), Client(size: 20_000))
        ScheduledLog([large, medium]).measure()
        #expect(min(large.committedBytes, medium.committedBytes) > 70_000_000)
    }

    @Test func theWindowFollowsTheDistanceBetweenNodes() {
        let bulk = Client(size: 200_000)
        let log = ScheduledLog([bulk, small])
        log.measure()
        log.delay = 10_000
        log.measure(after: 4)
        #expect(bulk.committedBytes > 180_000_000)
        log.delay = 500
        log.measure(after: 2)
        #expect(small.longest <= 8000)
    }

    @Test func smallWritesDoNotStarveBulkWrites() {
        let bulk = Client(size: 200_000)
        let log = ScheduledLog([bulk] + (0..<40).map { _ in Client(size: 16_000, inFlight: 1) })
        log.bytesPerMicrosecond = 20
        log.measure()
        #expect(bulk.committedBytes > 2_000_000)
    }

    @Test func onlyBulkWritesWaitForTheLeadersDisk() {
        let bulk = Client(size: 200_000)
        let log = ScheduledLog([bulk, small])
        log.leaderLagBytes = 4 << 20
        log.measure()
        #expect(bulk.committedBytes == 0 && small.committedBytes > 500_000)
    }
}
