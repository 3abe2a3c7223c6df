import HoldfastAMQPGateway
import HoldfastBroker
import HoldfastBytes
import HoldfastRecords

/// Moves the records of one route to the cluster, in rounds, on a thread of its own.
///
/// A round commits records and their progress in one transaction of the cluster. Then it deletes these records here.
/// The next round begins only when that deletion is on disk. So only the newest progress record can name records that
/// the spool still has.
package final class Forwarder {
    /// Bounds for `budget`, in bytes.
    private static let roundBytes = (16 << 10)...(32 << 20)
    /// Largest budget at the start of a session. It is about the largest batch that producers make by default.
    private static let firstBudget = 1 << 20
    /// Pause after a round of less than `lingerBytes`, unless acknowledgements wait. It makes transactions fewer.
    private static let lingerTime = Duration.milliseconds(20)
    private static let lingerBytes = 128 << 10
    /// Most records of a partition that go one by one in a round.
    private static let maximumSingles = 4_096
    private static let postponeTime = Duration.milliseconds(500)
    private static let unrouted = "the mandatory message reaches no queue"

    /// After a refusal, a partition's records before `end` go one by one, at most `window` in a round.
    private struct Caution {
        let end: Int64
        var window: Int
    }

    private let route: Route
    private let host: any ForwarderHost
    private let store: LocalStore
    private let settings: SpoolSettings
    private let file: SpoolFile
    private let transactions: OpenTransactions
    private let logger: any SpoolLog
    private var sender: (any Sender)?
    private var isOpen = false
    private var cautions: [PartitionKey: Caution] = [:]
    /// Partitions that the cluster refuses for now. They are tried again at `due`.
    private var postponed: [PartitionKey: (due: Instant, reason: String)] = [:]
    /// Reason for a postponed partition that was reported last.
    private var holdUp: String?
    private var last: PartitionKey?
    /// Size of a round, in bytes. It adapts to the link and to quotas, so that a transaction does not time out.
    private var budget = Forwarder.firstBudget
    /// Whether a batch that is larger than `budget` is divided. That is so from a slow or failed round on, until
    /// rounds are large again.
    private var isSlow = false
    /// Attempts that have failed in a row; nil while the cluster answers.
    private var failures: Int? = 0

    package init(
        _ route: Route, _ host: any ForwarderHost, _ settings: SpoolSettings, _ file: SpoolFile,
        _ transactions: OpenTransactions, _ logger: any SpoolLog
    ) {
        (self.route, self.host, self.settings, self.file) = (route, host, settings, file)
        (store, self.transactions, self.logger) = (LocalStore(route, host), transactions, logger)
    }

    /// Makes one round, or waits a moment if there is nothing to deliver. Opens a session first if there is none.
    package func step() {
        do {
            let sender = try sender ?? makeSender()
            self.sender = sender
            if !isOpen { try open(sender) }
            isOpen = true
            try serve(sender)
        } catch {
            store.report(SpoolProblem(error))
            let count = failures ?? 0
            (failures, budget, isOpen) = (count + 1, min(budget, Self.firstBudget), false)
            host.pause(for: .milliseconds(30 << min(count, 4)))
        }
    }

    private func open(_ sender: any Sender) throws {
        let name = try file.name(of: route) ?? file.rename(route, random: host.random)
        if try skipDelivered(try sender.open(as: name)) { return }
        logger.error(
            "the data directory is a copy, and another one has delivered under its name; all waiting records are "
                + "delivered under a new name, and some may arrive twice", ["to": route])
        _ = try sender.open(as: file.rename(route, random: host.random))
    }

    private func serve(_ sender: any Sender) throws {
        let work = try store.awaitWork(after: last)
        try sender.prepare(for: work)
        // After a failure, only a whole round shows that its cause has gone.
        if failures == 0 { noteSuccess() }
        let now = host.now
        let lanes = work.lanes.filter { postponed[$0.key]?.due ?? .zero <= now }
        if lanes.isEmpty { last = work.lanes.last?.key ?? last }
        let bytes = lanes.isEmpty ? 0 : try deliver(lanes, by: sender)
        noteSuccess()
        reportHoldUp(now: now)
        let isInHurry = settings.isThrough || !cautions.isEmpty || bytes >= min(Self.lingerBytes, budget / 2)
        if !work.lanes.isEmpty, lanes.isEmpty || !isInHurry { host.pause(for: Self.lingerTime) }
    }

    private func noteSuccess() { if failures.take() != nil { store.report(nil) } }

    private func reportHoldUp(now: Instant) {
        // A partition that was not tried again for long has been deleted or emptied here.
        postponed = postponed.filter { $0.value.due + Self.postponeTime * 10 > now }
        let reason = postponed.values.map(\.reason).min()
        if reason != holdUp { store.report(holdUp: reason) }
        holdUp = reason
    }

    private func makeSender() throws -> any Sender {
        switch route {
        case .topics: try TopicSender(host, file, store, logger)
        case .outbox(let virtualHost): OutboxSender(virtualHost, host, settings, file)
        }
    }

    /// Deletes the records that `progress` names: the spool may have crashed between the commit and the deletion.
    /// Returns false, and deletes nothing, if the progress is not that of this spool's records.
    private func skipDelivered(_ progress: Progress) throws -> Bool {
        guard let marks = Mark.decode(progress.marks) else { return false }
        var settlements: [Settlement] = []
        for mark in marks {
            let lane: Lane? = try store.call { backlog, answer in
                let number = backlog.broker.topicNumber(id: mark.topicID)
                answer(number.flatMap { backlog.lane(PartitionKey(topic: $0, partition: mark.partition)) })
            }
            guard let lane, mark.end > lane.start else { continue }
            let stored = try store.read([(lane, mark.end - 1, 1)], total: 1)[0].pieces.first
            guard stored?.offsets.contains(mark.end - 1) == true, stored?.checksum == mark.checksum else {
                return false
            }
            var settlement = Settlement(key: lane.key, end: mark.end)
            if let isUnrouted = progress.isUnrouted {
                settlement.deadLetters = try returns(of: lane, before: mark.end, by: isUnrouted)
            }
            settlements.append(settlement)
        }
        try store.settle(settlements)
        return true
    }

    /// The mandatory messages of the last transaction that have reached no queue. If `isUnrouted` does not fit its
    /// messages, all mandatory ones are kept.
    private func returns(of lane: Lane, before end: Int64, by isUnrouted: [Bool]) throws -> DeadLetters {
        var (messages, offset) = ([Record](), lane.start)
        while offset < end {
            let stored = try store.read([(lane, offset, Self.firstBudget)], total: Self.firstBudget)[0]
            for piece in stored.pieces where piece.offsets.lowerBound < end {
                messages += try piece.records().filter { (offset..<end).contains($0.offset) && $0.kind != .method }
            }
            offset = stored.end ?? end
        }
        let isKnown = messages.count == isUnrouted.count
        let kept = messages.indices.filter { messages[$0].kind == .mandatory && (!isKnown || isUnrouted[$0]) }
        let reason = isKnown ? Self.unrouted : "the cluster has got the mandatory message, but may not have routed it"
        var letters = DeadLetters()
        if !kept.isEmpty { try letters.add(kept.map { messages[$0] }, of: lane, reason: reason) }
        return letters
    }

    // MARK: One round

    /// Returns the size of the batches that it has read, in bytes.
    private func deliver(_ lanes: [Lane], by sender: any Sender) throws -> Int {
        let share = max(budget / lanes.count, 1 << 20)
        let places = lanes.map { ($0, $0.start, caution(of: $0) == nil ? share : 128 << 10) }
        var parcels = zip(lanes, try store.read(places, total: budget)).compactMap(parcel)
        let bytes = parcels.reduce(0) { $0 + $1.pieces.reduce(0) { $0 + $1.bytes.count } }
        let began = host.now
        do {
            defer { adapt(to: bytes, in: host.now - began) }
            try transactions.during { try sender.send(&parcels) }
        }
        try store.settle(try parcels.map(settlement))
        last = parcels.last { $0.taken > 0 }?.lane.key ?? parcels.first?.lane.key ?? lanes[0].key
        return bytes
    }

    /// Aims at rounds of half a second to two. Failed rounds count, too: they may have timed out.
    private func adapt(to bytes: Int, in duration: Duration) {
        let seconds = duration.fractional(.seconds)
        if seconds > 2 {
            (budget, isSlow) = (max(Int(Double(min(bytes, budget)) / seconds), Self.roundBytes.lowerBound), true)
        } else if seconds < 0.5, bytes > budget / 4 {
            // Dead letters of one round must fit into the space that a full spool keeps free.
            budget = min(budget * 2, Self.roundBytes.upperBound, settings.segmentBytes)
            if budget >= Self.firstBudget { isSlow = false }
        }
    }

    private func caution(of lane: Lane) -> Caution? { cautions[lane.key].flatMap { $0.end > lane.start ? $0 : nil } }

    private func parcel(_ lane: Lane, _ stored: StoredBatches) -> Parcel? {
        guard let end = stored.end else { return nil }
        let caution = caution(of: lane)
        // A batch is also divided if its first records have left already.
        guard let first = stored.pieces.first,
            caution != nil || first.offsets.lowerBound < lane.start || isSlow && first.bytes.count > budget
        else { return Parcel(lane: lane, pieces: stored.pieces, end: end) }
        let fitting = budget / (first.bytes.count / first.offsets.count + RecordBatchHeader.size)
        let window = max(min(caution?.window ?? Self.maximumSingles, fitting), 1)
        var singles: [Piece] = []
        for piece in stored.pieces where singles.count < window && (singles.isEmpty || caution != nil) {
            do {
                singles += try piece.singles(from: lane.start, limit: window - singles.count)
            } catch {
                guard singles.isEmpty else { break }
                return Parcel(lane: lane, pieces: [piece], end: piece.offsets.upperBound, isIndivisible: true)
            }
        }
        return Parcel(lane: lane, pieces: singles, end: singles.last?.offsets.upperBound ?? end)
    }

    private func settlement(_ parcel: Parcel) throws -> Settlement {
        let (lane, taken, rest) = (parcel.lane, parcel.pieces[..<parcel.taken], parcel.pieces[parcel.taken...])
        var settlement = Settlement(key: lane.key, end: max(rest.first?.offsets.lowerBound ?? parcel.end, lane.start))
        settlement.deliveredRecords = taken.reduce(0) { $0 + $1.offsets.count } - parcel.returned.count
        settlement.deliveredBytes = taken.reduce(0) { $0 + $1.bytes.count }
        if !parcel.returned.isEmpty {
            try settlement.deadLetters.add(parcel.returned, of: lane, reason: Self.unrouted)
        }
        var caution = caution(of: lane)
        postponed[lane.key] = nil
        switch parcel.refusal {
        case .forNow(let reason):
            let due = host.now + Self.postponeTime
            postponed[lane.key] = (due, "topic '\(lane.topic)' takes no records now: \(reason)")
        case nil: caution = caution.map { Caution(end: $0.end, window: min($0.window * 2, Self.maximumSingles)) }
        case .all(let reason):
            for piece in rest { try settlement.deadLetters.add(piece, of: lane, reason: reason) }
            settlement.end = parcel.end
        case .one(let count, let reason):
            let suspects = rest.prefix(count).reduce(0) { $0 + $1.offsets.count }
            if suspects == 1 || parcel.isIndivisible, let piece = rest.first {
                try settlement.deadLetters.add(piece, of: lane, reason: reason)
                settlement.end = piece.offsets.upperBound
            }
            caution = Caution(end: max(parcel.end, caution?.end ?? 0), window: max(suspects / 2, 1))
        }
        cautions[lane.key] = caution.flatMap { $0.end > settlement.end ? $0 : nil }
        return settlement
    }
}
