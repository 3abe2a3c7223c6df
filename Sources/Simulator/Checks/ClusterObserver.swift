import HoldfastBytes
import HoldfastNode
import HoldfastPorts
import HoldfastRaft

/// Checks after each event that the states of all nodes are consistent with each other and with earlier states.
/// `Simulator.md` explains the rules I1 to I20. Methods that return a `String?` return the violation, or nil.
final class ClusterObserver {
    private struct Seen {
        /// Highest term in any message that this machine has sent.
        var promisedTerm: UInt64 = 0
        var vote: (term: UInt64, candidate: Int)?
        var commit: UInt64 = 0
        /// True from a start until the first check. Until then, the fields below describe the machine's last process.
        var isFresh = true
        /// Term that this machine leads; 0 if it does not lead.
        var leaderTerm: UInt64 = 0
        var lastIndex: UInt64 = 0
        var written: UInt64 = 0
        var flushed: UInt64 = 0
        /// If this machine leads: indexes of the entries that it must not commit before a majority has them on disk.
        /// Entries of topics with `holdfast.flush=async` are not among them if this leader has appended them.
        var strict: [UInt64] = []
        /// Last log index of a received snapshot that replaces this machine's log; nil for none. After a restart, the
        /// log may end there, although later entries were durable.
        var replacing: UInt64?
        /// Highest log indexes on disks that this machine has lost. Late replies from before the loss can make a leader
        /// count these entries as if they still existed.
        var held: (flushed: UInt64, written: UInt64) = (0, 0)
        /// Highest log indexes before the machine lost its newest entries; 0 when a leader knows of the loss. Until
        /// then, leaders may still count the lost copies, which is safe: see `RelaxedCommit.md`.
        var forgotten: (flushed: UInt64, written: UInt64) = (0, 0)
        /// Log index of the last committed entry on this machine's disk. A loss of this entry must be reported (I15).
        var kept: UInt64 = 0
        /// For recent entries: log index (`last`), and highest durable index when the entry was written (`flushed`).
        /// The header of the entry also stores `flushed`, and so proves after damage which entries were durable.
        var marks: [(last: UInt64, flushed: UInt64)] = []

        /// Highest log index that a leader may count as stored on this machine: on its disk, or at least in its memory.
        var onDisk: UInt64 { max(flushed, forgotten.flushed, held.flushed) }
        var inMemory: UInt64 { max(written, forgotten.written, held.written) }

        mutating func take(_ view: ReplicaView, isLossUnknown: Bool) {
            if !isLossUnknown {
                forgotten = (0, 0)
            } else if isFresh {
                forgotten = (max(forgotten.flushed, flushed), max(forgotten.written, written))
            }
            if isFresh || view.flushedIndex < flushed { replacing = nil }
            noteMark(view)
            written = view.writtenIndex
            flushed = view.flushedIndex
            isFresh = false
            leaderTerm = view.isLeader ? view.term : 0
            lastIndex = view.lastIndex
            commit = view.commitIndex
        }

        mutating func noteStrict(_ replica: some ObservedReplica, _ view: ReplicaView) {
            guard view.isLeader else { return strict = [] }
            if leaderTerm != view.term || isFresh { return strict = [view.lastIndex] }
            guard view.lastIndex > lastIndex else { return }
            for index in lastIndex + 1...view.lastIndex where !replica.isRelaxed(index) { strict.append(index) }
            strict.removeFirst(strict.lastIndex { $0 <= view.commitIndex } ?? 0)
        }

        private mutating func noteMark(_ view: ReplicaView) {
            let isCut = view.flushedIndex < flushed
            guard isCut || lastIndex != view.lastIndex else { return }
            // Forgets truncated entries. `lastIndex` alone may not show a truncation: new entries can follow at once.
            if isCut { marks.removeAll { $0.last > view.flushedIndex } }
            while let newest = marks.last, newest.last >= view.lastIndex { marks.removeLast() }
            marks.append((view.lastIndex, view.flushedIndex))
            if marks.count > 64 { marks.removeFirst() }
        }
    }

    /// Upper limit for the number of log entries in one sector of a disk.
    private static let entriesInSector: UInt64 = 16

    private var seen: [Seen]
    /// Number of the machine that leads each term.
    private var leaders: [UInt64: Int] = [:]
    /// Chain checksum of each committed entry, by log index.
    private var committed: [UInt64] = [0]
    /// Term of the node that first reported each entry as committed, by log index.
    private var committedTerms: [UInt64] = [0]
    private struct Place: Hashable {
        let term: UInt64
        let index: UInt64
    }
    /// Chain checksum of each entry that was ever the last one in a log.
    private var written: [Place: UInt64] = [:]
    private var newLeader: Int?
    private(set) var elections = 0
    /// Number of commits before a majority had the entry on disk, as topics with `holdfast.flush=async` allow.
    private(set) var unflushedCommits = 0

    init(machines: Int) { seen = Array(repeating: Seen(), count: machines) }

    var committedIndex: UInt64 { UInt64(committed.count - 1) }

    /// Forgets the terms, votes and entries of a machine, because an empty disk has replaced its old one.
    func diskReplaced(_ machine: Machine) {
        let before = seen[machine.number]
        seen[machine.number] = Seen()
        seen[machine.number].held = (before.onDisk, before.inMemory)
    }

    func started(_ machine: Machine) { seen[machine.number].isFresh = true }

    /// Called when a node has received a snapshot. `index`: last log index in the snapshot.
    func received(snapshot index: UInt64, _ replica: some ObservedReplica) {
        guard index <= committedIndex, replica.chain(at: index) != committed[Int(index)] else { return }
        seen[number(replica)].replacing = index
    }

    func becameLeader(_ machine: Machine, term: UInt64) {
        elections += 1
        newLeader = machine.number
    }

    /// Checks I7 after a start: the node still has all entries that it has reported as durable.
    func lostDurable(_ replica: some ObservedReplica) -> String? {
        let last = replica.view.lastIndex
        let before = seen[number(replica)]
        guard max(last, replica.appliedIndex) < min(before.flushed, before.replacing ?? .max) else { return nil }
        return "I7: the log of node \(replica.node) \(shortfall(last, before))"
    }

    private func shortfall(_ last: UInt64, _ before: Seen) -> String {
        "ends at \(last), and was durable to \(before.flushed)"
    }

    /// Called when a node starts after damage. Describes the missing entries that were durable. Nil if there are none,
    /// or if the header of an intact entry proves the loss: the node must then notice it.
    func lostEntries(_ replica: some ObservedReplica) -> String? {
        let last = replica.view.lastIndex
        let before = seen[number(replica)]
        guard last < before.flushed else { return nil }
        // Damage to one sector may hit the headers of the last durable entries, so only earlier ones can prove a loss.
        let mark = before.marks.last { $0.last + Self.entriesInSector <= before.flushed }?.flushed ?? 0
        return last < mark ? nil : "the log \(shortfall(last, before))"
    }

    func look(at replica: some ObservedReplica) -> String? {
        let view = replica.view
        let number = number(replica)
        let commit = seen[number].commit
        let isFresh = seen[number].isFresh
        if view.term < seen[number].promisedTerm {
            let promised = "has sent messages of term \(seen[number].promisedTerm)"
            return "I6: node \(replica.node) is in term \(view.term), but \(promised)"
        }
        if !isFresh, view.commitIndex < commit {
            return "I6: the commit of node \(replica.node) went back from \(commit) to \(view.commitIndex)"
        }
        if view.lastIndex < view.commitIndex { return "I15: node \(replica.node) has lost what it committed" }
        seen[number].noteStrict(replica, view)
        if isFresh || view.lastIndex != seen[number].lastIndex, let wrong = matchLast(replica, view) { return wrong }
        if let wrong = lookAtLeader(replica, view) { return wrong }
        if let wrong = compareCommitted(replica, view, from: isFresh ? 0 : commit) { return wrong }
        if let wrong = lookAtKept(replica, view) { return wrong }
        seen[number].take(view, isLossUnknown: replica.isLossUnknown)
        return view.commitIndex > commit && view.isLeader ? checkQuorum(replica, view) : nil
    }

    private func number(_ replica: some ObservedReplica) -> Int { Int(replica.node.rawValue) - 1 }

    /// Checks the term and vote in a message (I6). A message begins with kind (1 byte), group (4 bytes) and term.
    func frameSent(_ bytes: ByteSlice, from: Int, to: Int) -> String? {
        guard bytes.count >= 13, (Self.voteRequest...Self.lastRaftKind).contains(bytes[0]) else { return nil }
        let term = bytes.uint64(at: 5)
        seen[from].promisedTerm = max(seen[from].promisedTerm, term)
        let isVote = bytes[0] == Self.voteReply && bytes[bytes.count - 1] & 1 == 1
        guard isVote || bytes[0] == Self.voteRequest else { return nil }
        let candidate = isVote ? to : from
        if let vote = seen[from].vote, vote.term == term, vote.candidate != candidate {
            return "I6: node \(from + 1) voted for \(vote.candidate + 1) and for \(candidate + 1) in term \(term)"
        }
        if seen[from].vote.map({ $0.term < term }) ?? true { seen[from].vote = (term, candidate) }
        return nil
    }

    private static let voteRequest: UInt8 = 3
    private static let voteReply: UInt8 = 4
    private static let lastRaftKind: UInt8 = 11

    private func lookAtLeader(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        guard view.isLeader else { return nil }
        let term = view.term
        let number = number(replica)
        let before = seen[number]
        if before.leaderTerm != term {
            if let other = leaders[term], other != number {
                return "I1: nodes \(other + 1) and \(replica.node) both lead term \(term)"
            }
            leaders[term] = number
        }
        let last = view.lastIndex
        if before.leaderTerm == term, !before.isFresh, last < before.lastIndex {
            return "I2: leader \(replica.node) of term \(term) cut its log from \(before.lastIndex) to \(last)"
        }
        guard newLeader == number else { return nil }
        newLeader = nil
        // A leader needs only entries committed before its term. After a pause, later terms may have committed more.
        let needed = UInt64(committedTerms.lastIndex { $0 < term } ?? 0)
        if last < needed {
            return "I4: leader \(replica.node) of term \(term) ends at \(last), but \(needed) is committed"
        }
        if let chain = replica.chain(at: needed), chain != committed[Int(needed)] {
            return "I4: leader \(replica.node) of term \(term) has another history at \(needed)"
        }
        return nil
    }

    /// Checks I3: entries with the same index and term are equal, and so are all entries before them.
    private func matchLast(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        guard let last = replica.lastEntry else { return nil }
        let place = Place(term: last.term, index: view.lastIndex)
        let known = written[place]
        if known == nil { written[place] = last.chain }
        guard let known, known != last.chain else { return nil }
        return "I3: node \(replica.node) has another entry \(place.index) of term \(place.term)"
    }

    /// Checks I5: all nodes commit the same entry at an index.
    private func compareCommitted(
        _ replica: some ObservedReplica, _ view: ReplicaView, from before: UInt64
    ) -> String? {
        let commit = view.commitIndex
        guard commit > before else { return nil }
        var index = max(before + 1, view.firstIndex)
        while index <= commit {
            defer { index += 1 }
            guard let chain = replica.chain(at: index) else {
                if replica.isReleased(index) { continue }
                return nil
            }
            if index < UInt64(committed.count) {
                if committed[Int(index)] != chain { return "I5: node \(replica.node) committed another entry \(index)" }
            } else if index == UInt64(committed.count) {
                committed.append(chain)
                committedTerms.append(view.term)
            } else {
                return "I5: node \(replica.node) committed \(index), but nobody has committed \(committed.count)"
            }
        }
        return nil
    }

    /// Checks I15: a member keeps the committed entries that were on its disk, or reports that it has lost them.
    /// Otherwise its vote could elect a leader without these entries.
    private func lookAtKept(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        func has(_ index: UInt64) -> Bool? { replica.chain(at: index).map { $0 == committed[Int(index)] } }
        let number = number(replica)
        let kept = seen[number].kept
        let isKept = view.lastIndex >= kept && has(kept) ?? true
        if !isKept, replica.appliedIndex < kept, !replica.isRejoining {
            return "I15: node \(replica.node) has lost the committed entry \(kept) without reporting it"
        }
        let end = min(view.flushedIndex, committedIndex)
        if !isKept || end > kept, has(end) == true { seen[number].kept = end }
        return nil
    }

    /// Checks I7: a majority has each committed entry on disk. If topics have `holdfast.flush=async`, a majority may
    /// have the newest entries only in memory.
    private func checkQuorum(_ replica: some ObservedReplica, _ view: ReplicaView) -> String? {
        let voters = replica.voters
        let commit = view.commitIndex
        let strict = seen[number(replica)].strict.last { $0 <= commit } ?? commit
        let onDisk = holders(of: strict, voters, \.onDisk)
        if onDisk < voters.count / 2 + 1 {
            let count = "\(onDisk) of \(voters.count)"
            return "I7: node \(replica.node) committed entry \(strict), but only \(count) have it on disk"
        }
        let inMemory = holders(of: commit, voters, \.inMemory)
        if inMemory < voters.count / 2 + 1 {
            let count = "\(inMemory) of \(voters.count)"
            return "I7: node \(replica.node) committed entry \(commit), but only \(count) have it in memory"
        }
        if strict < commit, holders(of: commit, voters, \.onDisk) < voters.count / 2 + 1 { unflushedCommits += 1 }
        return nil
    }

    private func holders(of index: UInt64, _ voters: [UInt32], _ cursor: (Seen) -> UInt64) -> Int {
        voters.count { cursor(seen[Int($0) - 1]) >= index }
    }

    /// Checks I18: all running members have equal logs and states.
    func difference(_ replicas: [some ObservedReplica]) -> String? {
        guard let first = replicas.first else { return "no node is up" }
        for other in replicas.dropFirst() {
            if other.lastIndex != first.lastIndex || other.appliedIndex != first.appliedIndex {
                return "node \(other.node) ends at \(other.lastIndex), applied \(other.appliedIndex); node "
                    + "\(first.node) at \(first.lastIndex), applied \(first.appliedIndex)"
            }
            let pair = "nodes \(first.node) and \(other.node)"
            if other.lastChain != first.lastChain { return "\(pair): different logs" }
            if other.digest() != first.digest() { return "\(pair): different states" }
        }
        return nil
    }
}

extension ClusterObserver {
    func look(at machine: Machine) -> String? { machine.node.flatMap { look(at: $0.replica) } }
    func lostDurable(_ machine: Machine) -> String? { machine.node.flatMap { lostDurable($0.replica) } }
    func lostEntries(_ machine: Machine) -> String? { machine.node.flatMap { lostEntries($0.replica) } }

    func received(snapshot index: UInt64, _ machine: Machine) {
        if let node = machine.node { received(snapshot: index, node.replica) }
    }

    func difference(_ machines: [Machine]) -> String? { difference(machines.compactMap { $0.node?.replica }) }
}
